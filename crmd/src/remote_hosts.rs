//! What a member adds for remote hosts that run `crm`: the certificates of joined hosts, and the far end of the tunnel
//! through which their commands reach the API.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crm_core::cib::Element;
use crm_remote::client::{CredentialSource, Proxy};
use crm_remote::credentials::Pacemaker;
use crm_remote::link::Target;
use crm_remote::message::proxy;
use crm_remote::tls::Credentials;
use crm_remoted::enrollment::{FINGERPRINT, IDENTITY};
use crm_remoted::pinned;
use crm_remoted::tunnel::{self, End, Tunnel};
use tokio::net::UnixStream;
use tokio::sync::mpsc;

use crate::gate::RemoteHost;

/// Messages that may wait for the proxy of Pacemaker's commands.
const QUEUE: usize = 256;
/// Longer session IDs are refused.
const MAX_SESSION_ID: usize = 64;

/// Hands the API server a connection of a remote host.
pub type ApiConnections = mpsc::Sender<(UnixStream, RemoteHost)>;

/// The credentials and the proxy of all connections.
pub struct RemoteHosts {
    secrets: PathBuf,
    api: ApiConnections,
    pacemaker: Arc<dyn Proxy>,
    /// The nodes that were last connected with a pinned certificate. The configuration cannot answer this: a host must
    /// not gain rights when its resource is deleted while it is connected.
    joined: Mutex<BTreeSet<String>>,
}

impl RemoteHosts {
    /// `secrets` is the directory of resource secrets, and `pacemaker` answers Pacemaker's commands.
    pub fn new(secrets: PathBuf, api: ApiConnections, pacemaker: Arc<dyn Proxy>) -> Arc<Self> {
        Arc::new(RemoteHosts { secrets, api, pacemaker, joined: Mutex::default() })
    }

    fn joined(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.joined.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CredentialSource for RemoteHosts {
    fn credentials(&self, target: &Target) -> Result<Credentials, String> {
        let node = &target.node;
        let Some(fingerprint) = target.params.get(FINGERPRINT) else {
            self.joined().remove(node);
            return Pacemaker.credentials(target);
        };
        self.joined().insert(node.clone());
        let parameters = crm_lrm::secrets::resolve(&self.secrets, node, &target.params).ok();
        let identity = parameters.as_ref().and_then(|all| all.get(IDENTITY)).ok_or_else(|| {
            format!(
                "the secret '{IDENTITY}' of {node} cannot be read on this member; run 'crm cluster remove {node}', and \
                 join the host again"
            )
        })?;
        pinned::client_config(identity, fingerprint).map(Credentials::X509)
    }
}

impl Proxy for RemoteHosts {
    fn attach(
        &self,
        node: &str,
        from_remote: mpsc::Receiver<Element>,
        to_remote: mpsc::Sender<Element>,
    ) {
        let host = RemoteHost { node: node.into(), is_joined: self.joined().contains(node) };
        // Pacemaker's requests would have more rights than a joined host has.
        let (pacemaker, requests) = mpsc::channel(QUEUE);
        if !host.is_joined {
            self.pacemaker.attach(node, requests, to_remote.clone());
        }
        tokio::spawn(route(host, from_remote, to_remote, self.api.clone(), pacemaker));
    }
}

/// Gives each message of a host to its session, until the connection ends.
async fn route(
    host: RemoteHost,
    mut from_remote: mpsc::Receiver<Element>,
    to_remote: mpsc::Sender<Element>,
    api: ApiConnections,
    pacemaker: mpsc::Sender<Element>,
) {
    let mut tunnel = Tunnel::new(End::Member, to_remote.clone());
    while let Some(message) = from_remote.recv().await {
        let session = message.attr("lrmd_ipc_session").unwrap_or_default().to_owned();
        let is_end = message.attr("lrmd_ipc_op") == Some("destroy");
        let is_served = if session.len() > MAX_SESSION_ID {
            continue;
        } else if session.starts_with(tunnel::LEASE) {
            false
        } else if message.attr("lrmd_ipc_server") == Some(tunnel::SERVER) {
            tunnel.has_room() && open(&mut tunnel, &session, &host, &api).await.is_some()
        } else {
            tunnel.deliver(&message) || pacemaker.send(message).await.is_ok()
        };
        if !is_served && !is_end && to_remote.send(proxy("destroy", &session)).await.is_err() {
            return;
        }
    }
}

async fn open(
    tunnel: &mut Tunnel,
    session: &str,
    host: &RemoteHost,
    api: &ApiConnections,
) -> Option<()> {
    let (near, far) = UnixStream::pair().ok()?;
    api.send((far, host.clone())).await.ok()?;
    tunnel.open(session, near);
    Some(())
}
