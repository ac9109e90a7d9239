//! Residency: the choice of a region, and where a wallet is stored.

use crate::cluster::Settings;
use crate::error::{Result, SdkError, invalid, parse};
use crate::wallet::{SharedWallet, on_runtime};

/// A region and its cluster. Its `id` is the `region` of `CreateOptions`.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Region {
    pub name: String,
    pub id: u8,
    pub settings: Settings,
}

/// The regions that an app offers.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Regions(client::Regions);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Regions {
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn new(regions: Vec<Region>) -> Result<Self, SdkError> {
        let convert = |it: Region| client::Region::new(it.name, it.id, it.settings.into());
        client::Regions::new(regions.into_iter().map(convert).collect()).map(Self).map_err(invalid)
    }

    pub fn all(&self) -> Vec<Region> {
        self.0.all().iter().map(Into::into).collect()
    }

    /// The region with this name or id. Only a single region needs no choice.
    pub fn choose(&self, choice: Option<String>) -> Result<Region, SdkError> {
        self.0.choose(choice.as_deref()).map(Into::into).map_err(invalid)
    }

    pub fn of_wallet(&self, wallet: String) -> Result<Option<Region>, SdkError> {
        Ok(self.0.of_wallet(&parse(&wallet)?).map(Into::into))
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Residency {
    pub region: u8,
    /// Empty if the cluster has not named them.
    pub data_centres: Vec<String>,
    /// When the cluster named them.
    pub time_s: Option<u64>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Where the wallet is stored, as far as this device knows.
    pub fn residency(&self) -> Result<Residency, SdkError> {
        Ok(self.0.residency()?.into())
    }

    pub async fn refresh_residency(&self) -> Result<Residency, SdkError> {
        on_runtime!(self, |wallet| wallet.refresh_residency().await?.into())
    }
}

impl From<&client::Region> for Region {
    fn from(region: &client::Region) -> Self {
        Self { name: region.name.clone(), id: region.id, settings: (&region.settings).into() }
    }
}

impl From<client::Residency> for Residency {
    fn from(client::Residency { region, data_centres, time_s, .. }: client::Residency) -> Self {
        Self { region, data_centres, time_s }
    }
}
