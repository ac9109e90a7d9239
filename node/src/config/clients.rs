//! Checks the settings for browsers and phones: allowed origins, and the publicly trusted certificate.

use super::Checker;
use crate::{error::FileError, settings::Tls};
use reqwest::Url;

impl Checker<'_> {
    pub(super) fn allowed_origins(&self, origins: &[String]) -> Result<(), FileError> {
        let allowed = "origins as browsers send them, such as \"https://app.example.org\" or \
                       \"http://localhost:5173\": lower case, without path, wildcard or default port";
        match origins.iter().find(|origin| !is_origin(origin)) {
            Some(origin) => {
                Err(self.invalid("listen.allowed_origins", format_args!("has {origin:?}"), allowed))
            }
            None => Ok(()),
        }
    }

    pub(super) fn public_certificate(&self, tls: &mut Tls) -> Result<(), FileError> {
        let both = "a file in both tls.public_cert and tls.public_cert_key, or in neither";
        match [&tls.public_cert, &tls.public_cert_key].map(|file| file.as_os_str().is_empty()) {
            [true, true] => Ok(()),
            [true, false] => Err(self.is("tls.public_cert", &"", both)),
            [false, true] => Err(self.is("tls.public_cert_key", &"", both)),
            [false, false] => {
                self.existing("tls.public_cert", &mut tls.public_cert)?;
                self.secret("tls.public_cert_key", &mut tls.public_cert_key)
            }
        }
    }
}

/// Whether a browser can send this text as `origin`. Extensions and web views have schemes of their own.
fn is_origin(text: &str) -> bool {
    let Ok(url) = Url::parse(text) else { return false };
    let port = url.port().map_or_else(String::new, |port| format!(":{port}"));
    let host = url.host_str().filter(|host| !host.contains('*'));
    host.is_some_and(|host| text == format!("{}://{host}{port}", url.scheme()))
}

#[cfg(test)]
mod tests {
    use super::is_origin;

    #[test]
    fn only_origins_in_the_spelling_of_browsers_are_valid() {
        for valid in [
            "https://app.example.org",
            "http://localhost:5173",
            "https://[2001:db8::1]:8443",
            "capacitor://localhost",
        ] {
            assert!(is_origin(valid), "{valid}");
        }
        for invalid in [
            "",
            "*",
            "null",
            "file://",
            "app.example.org",
            "localhost:5173",
            "https://*.example.org",
            "https://app.example.org/",
            "https://app.example.org:443",
            "https://App.example.org",
            "https://user@app.example.org",
            "https://bücher.example",
            " https://app.example.org",
        ] {
            assert!(!is_origin(invalid), "{invalid}");
        }
    }
}
