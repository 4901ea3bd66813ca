//! The server's certificate: the administrator's, or a generated one.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

/// `own` are the files of a certificate and its key. Without them, one is generated for `names` and kept in
/// `directory`, so that browsers have to accept it only once.
pub fn acceptor(
    own: Option<(PathBuf, PathBuf)>,
    directory: Option<&PathBuf>,
    names: Vec<String>,
) -> Result<TlsAcceptor, String> {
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
    let (chain_file, key_file) = files.unwrap_or_default();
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
    let subject = names.first().cloned().unwrap_or_default();
    let mut parameters = rcgen::CertificateParams::new(names)?;
    parameters.distinguished_name.push(rcgen::DnType::CommonName, subject);
    parameters.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    Ok((parameters.self_signed(&key)?.pem().into(), key.serialize_pem().into()))
}
