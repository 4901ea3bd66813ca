//! The certificates that corosync-qdevice-net-certutil has made.

use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

/// Where corosync-qdevice keeps them.
pub const DATABASE: &str = "/etc/corosync/qdevice/net/nssdb";
/// A copy that the tool leaves only on the node that has requested the certificate.
const COPY: &str = "qdevice-net-node.p12";

/// The cluster's key and certificates in PEM format; none if there is no database. This can take seconds.
///
/// # Errors
/// Why they cannot be read.
pub fn export() -> Result<Option<Vec<u8>>, String> {
    let export = || {
        let copy = Path::new(DATABASE).join(COPY);
        if copy.exists() {
            return convert(&copy);
        }
        let file = tempfile::NamedTempFile::new().map_err(|error| error.to_string())?;
        let arguments = ["-d", DATABASE, "-n", "Cluster Cert", "-K", "", "-W", "", "-o"];
        output(Command::new("pk12util").args(arguments).arg(file.path()))?;
        convert(file.path())
    };
    let explain = |why| {
        format!(
            "the certificate in {DATABASE} cannot be exported, which needs the programs pk12util and openssl: {why}"
        )
    };
    Path::new(DATABASE).exists().then(export).transpose().map_err(explain)
}

/// The last result of [`export`], so that a reconnection during a failure takes no longer than with a PEM file.
#[derive(Default)]
pub struct Exported(Mutex<Option<(SystemTime, Vec<u8>)>>);

impl std::fmt::Debug for Exported {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Exported")
    }
}

impl Exported {
    /// Like [`export`], which is repeated only if the database has changed.
    pub(crate) fn get(&self) -> Result<Option<Vec<u8>>, String> {
        self.get_with(Path::new(DATABASE), export)
    }

    fn get_with(
        &self,
        database: &Path,
        export: impl FnOnce() -> Result<Option<Vec<u8>>, String>,
    ) -> Result<Option<Vec<u8>>, String> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let files = std::fs::read_dir(database).into_iter().flatten();
        let changed = files.filter_map(|file| file.ok()?.metadata().ok()?.modified().ok()).max();
        if let Some((_, text)) = last.as_ref().filter(|(at, _)| Some(*at) == changed) {
            return Ok(Some(text.clone()));
        }
        let text = export()?;
        *last = changed.zip(text.clone());
        Ok(text)
    }
}

fn convert(pkcs12: &Path) -> Result<Vec<u8>, String> {
    let with = |options: &[&str]| {
        output(
            Command::new("openssl")
                .args(["pkcs12", "-nodes", "-passin", "pass:", "-in"])
                .arg(pkcs12)
                .args(options),
        )
    };
    // Older releases of NSS use ciphers that OpenSSL 3 has retired.
    with(&[]).or_else(|_| with(&["-legacy"]))
}

fn output(command: &mut Command) -> Result<Vec<u8>, String> {
    let output = command
        .output()
        .map_err(|error| format!("{}: {error}", command.get_program().display()))?;
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(String::from_utf8_lossy(&output.stderr)
            .lines()
            .next()
            .unwrap_or("no reason")
            .to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_is_repeated_only_after_a_failure_or_a_change() {
        let (database, exported) = (tempfile::tempdir().unwrap(), Exported::default());
        let file = std::fs::File::create(database.path().join("cert9.db")).unwrap();
        let get = |fresh: Result<u8, &str>| {
            exported.get_with(database.path(), || Ok(Some(vec![fresh.map_err(str::to_owned)?])))
        };
        assert_eq!(get(Err("no openssl")), Err("no openssl".into()));
        assert_eq!(get(Ok(1)), Ok(Some(vec![1])));
        assert_eq!(get(Ok(2)), Ok(Some(vec![1])));
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(get(Ok(3)), Ok(Some(vec![3])));
    }
}
