//! Handshakes on loopback with the credentials that Pacemaker's settings can name.

#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::process::{Command, ExitCode};

use crm_remote::credentials::Settings;
use crm_remote::tls::{self, load_gnutls};
use crm_tests::harness::{self, Test};
use crm_tests::skip;
use libtest_mimic::{Arguments, Failed};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// Without extensions, OpenSSL before 3.2 issues a certificate of version 1.
const CERTIFICATES: &str = r#"
    key() { openssl ecparam -genkey -noout -name "$2" -out "$1.key"; }
    for ca in ca other; do
        key $ca prime256v1
        openssl req -x509 -key $ca.key -subj /CN=ca -days 2 -out $ca.pem
    done
    issue() {
        name=$1 ca=$3
        key "$1" "$2"
        shift 3
        openssl req -new -key $name.key -subj /CN=$name |
            openssl x509 -req -CA $ca.pem -CAkey $ca.key -CAcreateserial -days 2 -out $name.pem "$@"
    }
    echo extendedKeyUsage=clientAuth > extensions
    issue plain prime256v1 ca
    issue p521 secp521r1 ca
    issue client prime256v1 ca -extfile extensions
    issue stranger prime256v1 other
    echo secret > authkey
"#;

fn settings(pairs: &[(&str, String)]) -> Settings {
    Settings::new(&pairs.iter().map(|(name, value)| ((*name).into(), value.clone())).collect())
}

fn certificate(directory: &Path, name: &str) -> Settings {
    let file = |name: &str| directory.join(name).display().to_string();
    settings(&[
        ("PCMK_ca_file", file("ca.pem")),
        ("PCMK_cert_file", file(&format!("{name}.pem"))),
        ("PCMK_key_file", file(&format!("{name}.key"))),
    ])
}

/// Passes a byte from the member to the host. Returns the first side's reason for a refusal.
fn exchange(member: &Settings, host: &Settings) -> Result<(), String> {
    let (member, host) = (member.for_client()?, host.for_gnutls()?);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (far, _) = listener.accept().await.unwrap();
        let (near, far) = tokio::join!(tls::connect(near, &member), tls::accept(far, &host));
        let mut near = near.map_err(|error| format!("member: {error}"))?;
        let mut far = far.map_err(|error| format!("host: {error}"))?;
        near.write_u8(7).await.unwrap();
        near.flush().await.unwrap();
        assert_eq!(far.read_u8().await.unwrap(), 7);
        Ok(())
    })
}

fn certificates_of_the_ca_are_accepted(directory: &Path) {
    for name in ["plain", "p521", "client"] {
        let both = certificate(directory, name);
        assert_eq!(exchange(&both, &both), Ok(()), "{name}");
    }
}

fn certificates_of_another_ca_are_refused(directory: &Path) {
    let [own, stranger] = ["plain", "stranger"].map(|name| certificate(directory, name));
    for (member, host, side) in [(&own, &stranger, "member"), (&stranger, &own, "host")] {
        let error = exchange(member, host).unwrap_err();
        assert!(error.starts_with(side) && error.contains("NOT trusted"), "{error}");
    }
    let missing = exchange(&certificate(directory, "missing"), &own).unwrap_err();
    assert!(missing.contains("missing.pem: No such file"), "{missing}");
}

fn priorities_apply_to_a_key(directory: &Path) {
    let with = |priorities: &str| {
        let key = directory.join("authkey").display().to_string();
        settings(&[("PCMK_authkey_location", key), ("PCMK_tls_priorities", priorities.into())])
    };
    let [old, new] = ["1.2", "1.3"].map(|it| with(&format!("NORMAL:-VERS-ALL:+VERS-TLS{it}")));
    assert_eq!(exchange(&old, &with("")), Ok(()));
    assert!(exchange(&old, &new).is_err());
    let invalid = exchange(&with("FASTEST"), &new).unwrap_err();
    assert!(invalid.starts_with("cannot use PCMK_tls_priorities=FASTEST"), "{invalid}");
}

fn with_files(test: fn(&Path)) -> Result<(), Failed> {
    let directory = tempfile::tempdir()?;
    let made = Command::new("sh").args(["-ec", CERTIFICATES]).current_dir(&directory).output()?;
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    test(directory.path());
    Ok(())
}

fn main() -> ExitCode {
    let needs = || {
        skip::unless(load_gnutls().is_ok(), "needs GnuTLS")?;
        skip::unless(Command::new("openssl").arg("version").output().is_ok(), "needs openssl")
    };
    let trial =
        |name: &str, test: fn(&Path)| Test::needing(name, needs, move |()| with_files(test));
    let trials = vec![
        trial("certificates_of_the_ca_are_accepted", certificates_of_the_ca_are_accepted),
        trial("certificates_of_another_ca_are_refused", certificates_of_another_ca_are_refused),
        trial("priorities_apply_to_a_key", priorities_apply_to_a_key),
    ];
    harness::run(&Arguments::from_args(), trials)
}
