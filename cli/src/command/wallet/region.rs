//! The file of regions, and the user's choice among them.

use crate::failure::Failure;
use client::{ClientError, Region, Regions, Settings, Usage};
use node::{error::FileError, files::read_text};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// The regions, and the chosen one.
#[derive(Debug, clap::Args)]
pub(super) struct RegionArgs {
    /// File that names the clusters of several regions (TOML), in place of --endpoints and --ca.
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "HOLDFAST_REGIONS",
        hide_env_values = true
    )]
    regions: Option<PathBuf>,
    /// Residency region, by number or by its name in that file. No other region is asked. A wallet keeps its region.
    #[arg(long, global = true, value_name = "N")]
    region: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    region: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: String,
    id: u8,
    endpoints: Vec<String>,
    /// Relative to the file. Default: the system's roots.
    ca: Option<PathBuf>,
}

impl RegionArgs {
    /// The regions of the file, if there is one.
    pub(super) fn all(&self) -> Result<Option<Regions>, Failure> {
        let Some(path) = &self.regions else { return Ok(None) };
        let text = read_text(path)?;
        // The whole error would quote a line, and the user may have named the file of a secret.
        let file: File = toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            FileError::new(
                path,
                format!("line {}: {}", before.split('\n').count(), error.message()),
            )
        })?;
        let mut regions = Vec::new();
        for Entry { name, id, endpoints, ca } in file.region {
            let ca_pem = ca.map(|ca| read_ca(&path.with_file_name("").join(ca))).transpose()?;
            let settings = Settings { endpoints, ca_pem: ca_pem.unwrap_or_default() };
            regions.push(Region::new(name, id, settings));
        }
        Ok(Some(Regions::new(regions).map_err(|error| FileError::new(path, error))?))
    }

    /// The chosen region of the file. With endpoints on the command line, the user need not choose.
    pub(super) fn chosen(&self, has_endpoints: bool) -> Result<Option<Region>, Failure> {
        if has_endpoints && self.region.is_none() {
            return Ok(None);
        }
        let Some(regions) = self.all()? else { return Ok(None) };
        let chosen = regions.choose(self.region.as_deref());
        Ok(Some(chosen.map_err(|error| Failure::usage(format!("{error} with --region")))?.clone()))
    }

    /// The number of the region if no file names it; 0 by default.
    pub(super) fn number(&self) -> Result<u8, Failure> {
        let hint = "--region needs a number from 0 to 255, or a name in the file of --regions";
        self.region.as_deref().map_or(Ok(0), str::parse).map_err(|_| Failure::usage(hint))
    }
}

/// Reads the certificates of a cluster's authority.
pub(super) fn read_ca(file: &Path) -> Result<String, Failure> {
    let pem = read_text(file)?;
    // An empty text stands for the system's roots, which a user who names a file does not want.
    if pem.is_empty() {
        return Err(ClientError::from(Usage::Authority("holds no certificate")).into());
    }
    Ok(pem)
}

/// A region as the user sees it.
pub(crate) struct Label {
    pub(crate) id: u8,
    pub(super) name: Option<String>,
}

impl std::fmt::Display for Label {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name} ({})", self.id),
            None => write!(f, "{}", self.id),
        }
    }
}
