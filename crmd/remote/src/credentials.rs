//! The credentials that Pacemaker's settings name.

use std::io::Read;
use std::path::Path;

use crate::client::CredentialSource;
use crate::link::Target;
use crate::tls::{Credentials, x509_from_files};

const AUTHKEY: &str = "/etc/pacemaker/authkey";
/// Where distributions keep Pacemaker's environment.
const SETTINGS: [&str; 2] = ["/etc/default/pacemaker", "/etc/sysconfig/pacemaker"];
const MAX_KEY: u64 = 64 << 10;

/// X.509 if `PCMK_ca_file`, `PCMK_cert_file` and `PCMK_key_file` are all set, and otherwise the pre-shared key. The
/// files are read for each connection, so a corrected key needs no restart.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pacemaker;

impl CredentialSource for Pacemaker {
    fn credentials(&self, _: &Target) -> Result<Credentials, String> {
        let files = SETTINGS.iter().filter_map(|file| std::fs::read_to_string(file).ok());
        let text = files.collect::<Vec<_>>().join("\n");
        from_settings(|name| std::env::var(name).ok().or_else(|| assigned(&text, name)))
    }
}

/// The last value that an environment file assigns to a variable.
fn assigned(text: &str, name: &str) -> Option<String> {
    let value = text.lines().rev().find_map(|line| {
        let line = line.trim();
        line.strip_prefix("export ").unwrap_or(line).strip_prefix(name)?.strip_prefix('=')
    })?;
    Some(value.trim_matches(['"', '\'']).to_string())
}

fn from_settings(setting: impl Fn(&str) -> Option<String>) -> Result<Credentials, String> {
    let setting = |name| setting(name).filter(|value| !value.is_empty());
    if let [Some(ca), Some(certificate), Some(key)] =
        ["PCMK_ca_file", "PCMK_cert_file", "PCMK_key_file"].map(&setting)
    {
        let revoked = setting("PCMK_crl_file");
        let revoked = revoked.as_deref().map(Path::new);
        return x509_from_files(ca.as_ref(), certificate.as_ref(), key.as_ref(), revoked);
    }
    let path = setting("PCMK_authkey_location").unwrap_or_else(|| AUTHKEY.into());
    let mut key = Vec::new();
    let read = std::fs::File::open(&path).and_then(|f| f.take(MAX_KEY + 1).read_to_end(&mut key));
    let problem = match read {
        Err(error) => error.to_string(),
        Ok(0) => "it is empty".into(),
        Ok(length) if length as u64 > MAX_KEY => format!("it is longer than {MAX_KEY} bytes"),
        Ok(_) => return Ok(Credentials::Psk(key.into())),
    };
    Err(format!("cannot use the key {path}: {problem}; copy it from the remote host"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_assignment_counts() {
        let text = "# A=0\nA=1\r\n export A=\"/x y\"\nAB=3\n";
        assert_eq!((assigned(text, "A").as_deref(), assigned(text, "B")), (Some("/x y"), None));
    }

    #[test]
    fn an_unusable_key_is_named() {
        let error = |path: &str| {
            from_settings(|name| (name == "PCMK_authkey_location").then(|| path.into())).err()
        };
        assert!(error("/dev/null").unwrap().contains("/dev/null: it is empty"));
        assert!(error("/dev/zero").unwrap().contains("longer than"));
    }
}
