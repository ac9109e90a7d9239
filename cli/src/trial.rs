//! The issuer and the verifier that `holdfast dev --issuer` and the demo run in their own process.
//!
//! Each start makes a new authority. The issuer forgets its status list, so under the old one, revoked credentials
//! would be valid again. Only the issuer's port stays, because the settings of the nodes name it.

use crate::failure::Failure;
use issuer::{Authority, DOC_TYPE, Edge, Issuer, Server, VCT};
use ops::cluster::files::{make_dir, write_secret};
use serde_json::{Value, json};
use std::{fs, path::Path};
use verifier::{Running, Settings, Verifier};

pub(crate) const ANCHOR: &str = "anchor.pem";
pub(crate) const TOKEN: &str = "api.token";
pub(crate) const QUERY: &str = "query.json";
const ISSUER_URL: &str = "issuer.url";

/// A running issuer, with the authority that certifies it and the verifier.
pub(crate) struct Trial {
    pub(crate) issuer: Issuer,
    pub(crate) authority: Authority,
    /// The token of the verifier's API.
    pub(crate) token: String,
    _server: Server,
}

impl Trial {
    /// Starts the issuer, on its earlier port if `dir` has the files of an earlier start.
    pub(crate) async fn start(dir: &Path) -> Result<Trial, Failure> {
        let url = fs::read_to_string(dir.join(ISSUER_URL)).unwrap_or_default();
        let port = url.trim().rsplit(':').next().and_then(|port| port.parse().ok()).unwrap_or(0);
        let authority = Authority::new("Specimen Authority").map_err(Failure::unavailable)?;
        let started = Issuer::start(port, &authority, issuer::Settings::default()).await;
        let (issuer, _server) = started.map_err(Failure::unavailable)?;
        Ok(Trial { issuer, authority, token: new_token(), _server })
    }

    /// Writes `dir` anew, and starts a verifier that is also the issuer's edge.
    pub(crate) async fn start_verifier(&self, dir: &Path) -> Result<Running, Failure> {
        if dir.join(ISSUER_URL).exists() {
            fs::remove_dir_all(dir)?;
        }
        make_dir(dir)?;
        let (origin, token) = (self.issuer.url(), new_token());
        let access = self.authority.certify("Specimen Shop", "127.0.0.1");
        let access = access.map_err(Failure::unavailable)?;
        let settings = format!(
            "listen = \"127.0.0.1:0\"\n\
             identity = {{ cert = \"access.pem\", key = \"access.key\" }}\n\
             callers = {{ shop = \"{TOKEN}\" }}\n\
             cache = {{ directory = \"cache\" }}\n\
             anchors = [{{ file = \"{ANCHOR}\", types = [\"{VCT}\", \"{DOC_TYPE}\"] }}]\n\
             origins = [{{ url = \"{origin}\", notice_token = \"notice.token\" }}]\n"
        );
        for (name, content) in [
            (ISSUER_URL, origin.as_bytes()),
            (ANCHOR, self.authority.pem().as_bytes()),
            (TOKEN, self.token.as_bytes()),
            (QUERY, query().to_string().as_bytes()),
            ("access.pem", access.certificate_pem.as_bytes()),
            ("access.key", access.key_pem.expose()),
            ("notice.token", token.as_bytes()),
            ("verifier.toml", settings.as_bytes()),
        ] {
            write_secret(&dir.join(name), content)?;
        }
        let verifier = Settings::load(&dir.join("verifier.toml")).and_then(Verifier::new);
        let running =
            verifier.map_err(Failure::usage)?.start().await.map_err(Failure::unavailable)?;
        write_secret(&dir.join("verifier.url"), running.url().as_bytes())?;
        let edge = Edge { url: running.url().to_owned(), token };
        self.issuer.configure(|settings| settings.edge = Some(edge));
        Ok(running)
    }
}

/// The body that creates a verification of the holder's name.
pub(crate) fn query() -> Value {
    let claims = ["given_name", "family_name"].map(|name| json!({ "path": [name] }));
    let meta = json!({ "vct_values": [VCT] });
    let credential = json!({ "id": "pid", "format": "dc+sd-jwt", "meta": meta, "claims": claims });
    json!({ "dcql_query": { "credentials": [credential] } })
}

fn new_token() -> String {
    hex::encode(rand::random::<[u8; 16]>())
}
