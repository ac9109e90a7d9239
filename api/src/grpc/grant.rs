//! Credentials that the response to a successful read carries in its headers (docs/internals/formats.md, "Connections").

use crypto::Session;
use http::{HeaderMap, HeaderValue};
use net::listener::ChannelBinding;
use services::error::{Result, ServiceError};
use services::{PASS_HEADER, Services};

/// Header of a pull that opens a session.
pub(super) const OPEN_HEADER: &str = "holdfast-open";

#[derive(Clone)]
pub(super) enum Grant {
    /// The pull opens this session.
    Session(Box<Session>, ChannelBinding),
    /// The proof was made for this connection.
    Pass(String),
}

impl Grant {
    pub(super) fn add_to(self, headers: &mut HeaderMap, services: &Services) -> Result<()> {
        let mut add = |name: &'static str, value: &str| -> Result<()> {
            let mut value = HeaderValue::from_str(value).map_err(|_| ServiceError::Broken)?;
            value.set_sensitive(true);
            headers.insert(name, value);
            Ok(())
        };
        match self {
            Self::Pass(pass) => add(PASS_HEADER, &pass),
            Self::Session(session, binding) => {
                let (token, data_centres) = services.sessions.grant(&session)?;
                add("holdfast-session", &token)?;
                add("holdfast-data-centres", &data_centres.join(","))?;
                add(PASS_HEADER, &services.auth.pass(&binding, &token))
            }
        }
    }
}
