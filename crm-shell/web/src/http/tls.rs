//! The server's certificate: the administrator's, or a generated one.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use tokio_rustls::TlsAcceptor;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// Clients pin a generated certificate, so it is not renewed.
const VALID_DAYS: u32 = 3650;

/// A certificate chain and its private key, in PEM.
#[derive(Deserialize, Serialize)]
pub struct Certificate {
    chain: Vec<u8>,
    key: Vec<u8>,
    /// For error messages.
    files: (PathBuf, PathBuf),
}

/// The names under which clients reach a server that listens on `address`.
pub fn names(hostname: &str, address: IpAddr) -> Vec<String> {
    let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
    let own = interfaces.filter_map(|interface| {
        let address = interface.address?;
        let v6 = address.as_sockaddr_in6().map(|it| it.ip());
        let v6 = v6.filter(|ip| !ip.is_unicast_link_local()).map(IpAddr::V6);
        v6.or(address.as_sockaddr_in().map(|it| IpAddr::V4(it.ip())))
    });
    let addresses = if address.is_unspecified() { own.collect() } else { vec![address] };
    let fixed = [hostname, "localhost", "127.0.0.1"].map(str::to_string);
    let mut names: Vec<String> = Vec::new();
    for name in fixed.into_iter().chain(addresses.iter().map(IpAddr::to_string)) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// `own` are the files of a certificate and its key. Without them, one is generated for `names` and kept in
/// `directory`, so that browsers have to accept it only once.
pub fn load(
    own: Option<(PathBuf, PathBuf)>,
    directory: Option<&PathBuf>,
    names: Vec<String>,
) -> Result<Certificate, String> {
    let read = |file: &PathBuf| std::fs::read(file).map_err(|e| format!("{}: {e}", file.display()));
    let kept =
        directory.map(|place| (place.join("self-signed.pem"), place.join("self-signed.key")));
    let files = own.or(kept.clone().filter(|(chain, _)| chain.exists()));
    let (chain, key) = match &files {
        Some((chain, key)) => (read(chain)?, read(key)?),
        None => {
            let (chain, key) =
                generate(names).map_err(|e| format!("cannot generate a certificate: {e}"))?;
            if let Some((chain_file, key_file)) = kept {
                // The certificate comes last: if it exists, so does its key.
                for (file, content, is_private) in
                    [(key_file, &key, true), (chain_file, &chain, false)]
                {
                    crm_client::files::replace(&file, content, is_private)
                        .map_err(|e| format!("{}: {e}", file.display()))?;
                }
            }
            (chain, key)
        }
    };
    Ok(Certificate { chain, key, files: files.unwrap_or_default() })
}

pub fn acceptor(certificate: Certificate) -> Result<TlsAcceptor, String> {
    let Certificate { chain, key, files: (chain_file, key_file) } = certificate;
    let chain: Vec<_> = CertificateDer::pem_slice_iter(&chain)
        .collect::<Result<_, _>>()
        .map_err(|error| format!("{}: {error}", chain_file.display()))?;
    let first = chain
        .first()
        .ok_or_else(|| format!("{}: no PEM certificate found", chain_file.display()))?;
    crate::log(&format!(
        "the certificate has the SHA-256 fingerprint {}",
        crate::auth::digest(first)
    ));
    let key = PrivateKeyDer::from_pem_slice(&key).map_err(|error| {
        format!("{}: no unencrypted PEM private key: {error}", key_file.display())
    })?;
    #[expect(deprecated, reason = "ring is the only cryptography library in this executable")]
    let config =
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map_err(|error| {
                format!("cannot use {} with {}: {error}", chain_file.display(), key_file.display())
            })?;
    Ok(Arc::new(config).into())
}

/// A certificate and its key, in PEM.
fn generate(names: Vec<String>) -> Result<(Vec<u8>, Vec<u8>), rcgen::Error> {
    let key = rcgen::KeyPair::generate()?;
    let parameters = parameters(names, UNIX_EPOCH.elapsed().unwrap_or_default())?;
    Ok((parameters.self_signed(&key)?.pem().into(), key.serialize_pem().into()))
}

/// `now` is the time since the epoch.
fn parameters(names: Vec<String>, now: Duration) -> Result<rcgen::CertificateParams, rcgen::Error> {
    let subject = names.first().cloned().unwrap_or_default();
    let mut parameters = rcgen::CertificateParams::new(names)?;
    parameters.distinguished_name.push(rcgen::DnType::CommonName, subject);
    parameters.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    // A client's clock may be behind.
    parameters.not_before = rcgen::date_time_ymd(1970, 1, 1) + now.saturating_sub(DAY);
    parameters.not_after = parameters.not_before + DAY * VALID_DAYS;
    Ok(parameters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_certificate_names_real_addresses_and_starts_yesterday() {
        assert_eq!(
            names("n1", [192, 0, 2, 1].into()),
            ["n1", "localhost", "127.0.0.1", "192.0.2.1"]
        );
        let all = names("n1", std::net::Ipv6Addr::UNSPECIFIED.into());
        assert!(!all.contains(&"::".into()), "{all:?}");
        let made = parameters(all, DAY * 20_001).unwrap();
        assert_eq!(made.not_before, rcgen::date_time_ymd(2024, 10, 4));
        assert_eq!(made.not_after, rcgen::date_time_ymd(2034, 10, 2));
    }
}
