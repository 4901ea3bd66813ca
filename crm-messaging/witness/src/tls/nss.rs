//! The certificates that corosync-qdevice-net-certutil has made.

use std::path::Path;
use std::process::Command;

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
