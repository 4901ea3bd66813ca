//! Lets clients begin TLS that ask for a server with a blank in its name.
//!
//! corosync-qdevice asks for `Qnetd Server`. That is no host's name, and rustls ends the connection before
//! anything can be said about it. So it gets to read another name of the same length. Both sides prove
//! at the end that they have the same record of what was said; that is kept with the name that
//! was sent. The name itself decides nothing here: there is one certificate.

use std::borrow::Cow;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context as Task, Poll, ready};

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::hash::{Context, Hash, HashAlgorithm, Output};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CipherSuiteCommon, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
    SupportedCipherSuite, Tls12CipherSuite, Tls13CipherSuite,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A name of the kind of hosts with its length, as it is sent and as rustls reads it.
const SENT: &[u8] = b"\0\0\x0cQnetd Server";
const READ: &[u8] = b"\0\0\x0cQnetd-Server";
/// Kind, version and length begin a record.
const HEADER: usize = 5;
/// The kind of a record, and of the message in it, with which a client greets.
const HANDSHAKE: u8 = 22;
const CLIENT_HELLO: u8 = 1;

fn replaced<'a>(bytes: &'a [u8], from: &[u8], to: &[u8]) -> Cow<'a, [u8]> {
    match bytes.windows(from.len()).position(|window| window == from) {
        Some(place) => {
            let mut bytes = bytes.to_vec();
            bytes[place..place + to.len()].copy_from_slice(to);
            Cow::Owned(bytes)
        }
        None => Cow::Borrowed(bytes),
    }
}

fn as_sent(bytes: &[u8]) -> Cow<'_, [u8]> {
    replaced(bytes, READ, SENT)
}

/// A connection that is read record by record, with the other name in every greeting of a client. There are two of
/// these if the server asks for another key exchange than the client has begun.
#[derive(Debug)]
pub(crate) struct Renamed {
    record: Vec<u8>,
    /// How much of the record has arrived, and how much of it was handed on.
    arrived: usize,
    read: usize,
    stream: TcpStream,
}

impl Renamed {
    pub(crate) fn new(stream: TcpStream) -> Renamed {
        Renamed { record: vec![0; HEADER], arrived: 0, read: 0, stream }
    }

    /// Waits for the rest of the record; `false` if the connection ends before it.
    fn poll_record(&mut self, task: &mut Task<'_>) -> Poll<io::Result<bool>> {
        while self.arrived < self.record.len() {
            let mut rest = ReadBuf::new(&mut self.record[self.arrived..]);
            ready!(Pin::new(&mut self.stream).poll_read(task, &mut rest))?;
            if rest.filled().is_empty() {
                return Poll::Ready(Ok(false));
            }
            self.arrived += rest.filled().len();
            if self.arrived == HEADER {
                let length = u16::from_be_bytes([self.record[3], self.record[4]]);
                self.record.resize(HEADER + usize::from(length), 0);
            } else if self.arrived == self.record.len()
                && matches!(self.record[..], [HANDSHAKE, _, _, _, _, CLIENT_HELLO, ..])
            {
                self.record = replaced(&self.record, SENT, READ).into_owned();
            }
        }
        Poll::Ready(Ok(true))
    }
}

impl AsyncRead for Renamed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        task: &mut Task<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if ready!(self.poll_record(task))? {
            let rest = &self.record[self.read..];
            let length = rest.len().min(buffer.remaining());
            buffer.put_slice(&rest[..length]);
            self.read += length;
            if self.read == self.record.len() {
                self.record.truncate(HEADER);
                (self.arrived, self.read) = (0, 0);
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Renamed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        task: &mut Task<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(task, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Task<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(task)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, task: &mut Task<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(task)
    }
}

/// Makes the record of what was said.
struct Recorder(&'static dyn Hash);

struct Record(Box<dyn Context>);

impl Hash for Recorder {
    fn start(&self) -> Box<dyn Context> {
        Box::new(Record(self.0.start()))
    }

    fn hash(&self, data: &[u8]) -> Output {
        self.0.hash(&as_sent(data))
    }

    fn output_len(&self) -> usize {
        self.0.output_len()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0.algorithm()
    }
}

impl Context for Record {
    fn fork_finish(&self) -> Output {
        self.0.fork_finish()
    }

    fn fork(&self) -> Box<dyn Context> {
        Box::new(Record(self.0.fork()))
    }

    fn finish(self: Box<Self>) -> Output {
        self.0.finish()
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(&as_sent(data));
    }
}

fn common(known: &CipherSuiteCommon) -> CipherSuiteCommon {
    let hash_provider = Box::leak(Box::new(Recorder(known.hash_provider)));
    CipherSuiteCommon { hash_provider, ..*known }
}

/// The same ciphers, for a server. They are made once.
pub(super) fn suites(known: &[SupportedCipherSuite]) -> Vec<SupportedCipherSuite> {
    static SUITES: OnceLock<Vec<SupportedCipherSuite>> = OnceLock::new();
    let suite = |suite: &SupportedCipherSuite| match suite {
        SupportedCipherSuite::Tls13(known) => {
            let suite = Tls13CipherSuite { common: common(&known.common), ..**known };
            SupportedCipherSuite::Tls13(Box::leak(Box::new(suite)))
        }
        SupportedCipherSuite::Tls12(known) => {
            let suite = Tls12CipherSuite { common: common(&known.common), ..**known };
            SupportedCipherSuite::Tls12(Box::leak(Box::new(suite)))
        }
    };
    SUITES.get_or_init(|| known.iter().map(suite).collect()).clone()
}

/// With TLS 1.2 a client signs the record itself.
#[derive(Debug)]
pub(super) struct Signatures(pub(super) Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for Signatures {
    fn offer_client_auth(&self) -> bool {
        self.0.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.0.verify_client_cert(certificate, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(&as_sent(message), certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};
    use std::time::Duration;

    use tokio::net::TcpListener;

    use super::super::{Authority, Identity, owner};
    use crate::connection::Connection;

    /// As corosync-qdevice asks, with a certificate, in both versions of TLS.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_client_may_ask_for_a_name_with_a_blank() {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::open(directory.path()).unwrap();
        let bundle = authority.sign("web").unwrap();
        let read = |name: &str| std::fs::read(directory.path().join(name)).unwrap();
        let text = [read("ca.pem"), read("server.pem")].concat();
        let config = Identity::from_pem(&text).unwrap().server(true).unwrap();
        // The server does not have the first group of the last client, which then greets once more.
        let clients = [
            ("-tls1_2", "secp384r1:X25519"),
            ("-tls1_3", "X25519"),
            ("-tls1_3", "secp521r1:X25519"),
        ];
        for (version, groups) in clients {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let mut client = Command::new("openssl");
            client.args(["s_client", "-connect", &address, "-servername", "Qnetd Server", version]);
            client.args(["-groups", groups, "-verify_return_error", "-quiet", "-CAfile"]);
            client.arg(directory.path().join("ca.pem"));
            client.arg("-cert").arg(&bundle).arg("-key").arg(&bundle);
            client.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
            // Whoever has no openssl cannot try it.
            let Ok(mut client) = client.spawn() else { return };
            let accept = async {
                let (stream, _) = listener.accept().await.unwrap();
                Connection::new(stream, 1000).accept(config.clone()).await
            };
            let accepted = tokio::time::timeout(Duration::from_secs(20), accept).await.unwrap();
            let (_, certificate) = accepted.unwrap();
            assert_eq!(owner(&certificate.unwrap()).as_deref(), Some("web"), "{version}");
            client.kill().unwrap();
            client.wait().unwrap();
        }
    }
}
