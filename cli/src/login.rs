//! Logs in at an identity provider, and keeps the login in a file that only its owner can read.

use crate::{failure::Failure, output::Output, passphrase::passphrase_of_option};
use atomic_file::{Access, Draft};
use client::{Login, ProviderReply};
use node::{
    error::FileError,
    files::{authorities, decode, read_secret},
};
use ops::login::{Flow, log_in, request_token};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(crate) struct LoginArgs {
    /// Use a browser on this machine. Default: a browser on any device.
    #[arg(long)]
    browser: bool,
    /// The port on 127.0.0.1 to which that browser returns, for providers that demand a fixed one. Default: any.
    #[arg(long, requires = "browser")]
    port: Option<u16>,
    /// Log in with several factors, as sensitive actions need.
    #[arg(long)]
    pub(crate) mfa: bool,
    /// Log in as the back end with this client id.
    #[arg(long, value_name = "ID", requires = "client_secret_file", conflicts_with_all = ["browser", "mfa"])]
    client_id: Option<String>,
    /// File with its secret (mode 0600).
    #[arg(long, value_name = "FILE", requires = "client_id")]
    client_secret_file: Option<PathBuf>,
    /// The scope of that back end. Default: the setting oidc.scope without "openid".
    #[arg(long, requires = "client_id")]
    scope: Option<String>,
    /// CA certificate of the identity provider. Default: the authorities of the system.
    #[arg(long, value_name = "FILE")]
    provider_ca: Option<PathBuf>,
}

impl LoginArgs {
    fn flow(&self) -> Result<Flow, Failure> {
        Ok(match &self.client_id {
            Some(id) => {
                let file = self.client_secret_file.as_deref();
                let source = file.unwrap_or(Path::new("the input"));
                let typed = passphrase_of_option(file, "the client", "--client-secret-file")?;
                let secret = decode(source, &typed)?;
                Flow::ClientCredentials(id.clone(), secret, self.scope.clone())
            }
            None if self.browser => Flow::Browser(self.port.unwrap_or_default()),
            None => Flow::Device,
        })
    }

    fn provider_ca(&self) -> Result<Option<Vec<u8>>, FileError> {
        authorities(&self.provider_ca.clone().unwrap_or_default())
    }

    /// Gets a token for a diagnosis, even one that nodes refuse.
    pub(crate) async fn any_token(
        &self,
        provider: &ProviderReply,
        output: &Output,
    ) -> Result<Login, Failure> {
        let (flow, ca) = (self.flow()?, self.provider_ca()?);
        let login = request_token(provider, ca.as_deref(), flow, self.mfa, show_page(output)).await;
        login.map_err(|error| {
            Failure::from(error).context(
                "no token was issued; check oidc.issuer, oidc.client_id, oidc.scope and oidc.resource_parameter, and that the client is public and may use this flow",
            )
        })
    }
}

fn show_page(output: &Output) -> impl Fn(&str, Option<&str>) {
    move |page, code| {
        let confirm = code.map(|code| format!(" and confirm the code {code}"));
        output.note(format!("Open {page}{}", confirm.unwrap_or_default()));
    }
}

/// The given file, or this one in the home directory.
pub(crate) fn file_or(given: Option<PathBuf>, name: &str) -> PathBuf {
    given.unwrap_or_else(|| std::env::home_dir().unwrap_or_default().join(name))
}

/// Logs in, and replaces the login in `file`.
pub(crate) async fn run(
    args: LoginArgs,
    provider: &ProviderReply,
    file: &Path,
    output: &Output,
) -> Result<(), Failure> {
    if file.exists() {
        load(file)?;
    }
    let unwritable = |error| FileError::new(file, format_args!("cannot be written: {error}"));
    // An unwritable file fails before the user logs in.
    let draft = Draft::with_random_name(file, Access::Private).map_err(unwritable)?;
    let (flow, ca) = (args.flow()?, args.provider_ca()?);
    let login = log_in(provider, ca.as_deref(), flow, args.mfa, show_page(output)).await?;
    draft.write(login.to_file().expose()).and_then(Draft::commit).map_err(unwritable)?;
    Ok(())
}

pub(crate) fn load(file: &Path) -> Result<Login, Failure> {
    if !file.exists() {
        return Err(FileError::new(file, "missing; log in first").into());
    }
    Ok(Login::from_file(&read_secret(file)?)
        .ok_or_else(|| FileError::new(file, "has no login; name another file with --login"))?)
}
