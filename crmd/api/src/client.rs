//! A typed client on a connected socket.

use std::io;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use hyper_util::rt::TokioIo;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use crate::proto::cluster_client::ClusterClient;

/// The largest request or reply. It leaves room above the daemon's limit for a CIB.
const MESSAGE_LIMIT: usize = 512 << 20;

/// The client of one daemon.
pub type Client = ClusterClient<InterceptedService<Channel, OnBehalfOf>>;

/// Names, in every request, the user whose ACLs apply in place of the caller's.
#[derive(Clone, Debug)]
pub struct OnBehalfOf(Option<MetadataValue<Ascii>>);

impl Interceptor for OnBehalfOf {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(user) = &self.0 {
            request.metadata_mut().insert("crm-user", user.clone());
        }
        Ok(request)
    }
}

/// Why no client could be created.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The user name cannot be sent as gRPC metadata.
    #[error("the user name is not valid")]
    InvalidUser,
    /// The HTTP/2 handshake failed.
    #[error(transparent)]
    Transport(#[from] tonic::transport::Error),
}

/// Starts a client on `stream`, which must be non-blocking. If the connection is lost, the next request reconnects
/// to `path`.
///
/// # Errors
/// See [`ConnectError`].
pub async fn connect(
    stream: UnixStream,
    path: PathBuf,
    user: Option<&str>,
) -> Result<Client, ConnectError> {
    let user = user.map(str::parse).transpose().map_err(|_| ConnectError::InvalidUser)?;
    let mut first = Some(stream);
    let connector = tower::service_fn(move |_| {
        let connected = first.take();
        let path = path.clone();
        async move {
            let stream = match connected {
                Some(stream) => tokio::net::UnixStream::from_std(stream)?,
                None => tokio::net::UnixStream::connect(path).await?,
            };
            Ok::<_, io::Error>(TokioIo::new(stream))
        }
    });
    let channel = Endpoint::from_static("http://crm").connect_with_connector(connector).await?;
    Ok(ClusterClient::with_interceptor(channel, OnBehalfOf(user))
        .max_decoding_message_size(MESSAGE_LIMIT)
        .max_encoding_message_size(MESSAGE_LIMIT))
}
