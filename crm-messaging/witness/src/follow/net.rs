//! A server that speaks the protocol of corosync-qnetd.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crm_messaging::config::{DeviceAlgorithm, DeviceModel, DeviceTieBreaker, DeviceTls, NetDevice};
use crm_messaging::engine::Handle;
use crm_messaging::quorum::Partition;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, sleep_until, timeout};

use super::{Follower, begin};
use crate::checks::Checks;
use crate::client::{Client, Order, Settings};
use crate::connection::{Broken, Connection};
use crate::tls::{Identity, nss};
use crate::wire::{Algorithm, Kind, Message, Refusal, TieBreaker, Tls, Vote};

/// The shortest interval that corosync-qnetd allows.
pub(super) const BRISK: Duration = Duration::from_secs(1);
/// Between attempts to connect.
const PAUSE: Duration = Duration::from_secs(1);
/// As much as corosync-qdevice takes; what the server announces is less.
const LARGEST: usize = 1 << 20;

impl Follower {
    fn settings(&self, net: &NetDevice) -> Settings {
        Settings {
            cluster: self.cluster.clone(),
            node: self.local,
            algorithm: match net.algorithm {
                DeviceAlgorithm::FfSplit => Algorithm::FfSplit,
                DeviceAlgorithm::Lms => Algorithm::Lms,
            },
            tie_breaker: match net.tie_breaker {
                DeviceTieBreaker::Lowest => TieBreaker::Lowest,
                DeviceTieBreaker::Highest => TieBreaker::Highest,
                DeviceTieBreaker::Node(node) => TieBreaker::Node(node),
            },
            keep_active: net.keep_active,
            tls: match net.tls {
                DeviceTls::Off => Tls::Unsupported,
                DeviceTls::On => Tls::Supported,
                DeviceTls::Required => Tls::Required,
            },
            patient: (self.conf.timeout * 4 / 5).max(BRISK),
            brisk: BRISK,
            checks: self.conf.heuristics.is_some(),
        }
    }

    pub(super) async fn follow_server(&self, net: &NetDevice, ring: Handle) {
        self.export_certificates(net).await;
        let mut partitions = ring.partition();
        let Some(partition) = begin(&mut partitions).await else { return };
        let mut client = Client::new(self.settings(net), partition, Instant::now());
        loop {
            let why = match timeout(net.connect_timeout, connect(net)).await {
                Ok(Ok(stream)) => {
                    let connection = Connection::new(stream, LARGEST);
                    self.session(net, &mut client, connection, &ring, &mut partitions).await
                }
                Ok(Err(error)) => error,
                Err(_) => "cannot be reached: it does not answer".to_owned(),
            };
            client.disconnected();
            ring.claim(client.claim());
            self.say(&why, true);
            if partitions.has_changed().is_err() {
                return;
            }
            sleep(PAUSE).await;
        }
    }

    /// An export can take longer than a connection may. Its failure is reported when a server asks for TLS.
    async fn export_certificates(&self, net: &NetDevice) {
        let has_only_nss = !self.certificates.exists() && Path::new(nss::DATABASE).exists();
        if has_only_nss && !matches!(net.tls, DeviceTls::Off) {
            self.say("is not connected yet: this node is exporting its certificate", true);
            let exported = Arc::clone(&self.exported);
            let _ = tokio::task::spawn_blocking(move || exported.get()).await;
        }
    }

    /// Whether the witness, if there is one, can be reached and accepts this node's certificate. The node does not
    /// register, so a running client and the votes are not affected.
    ///
    /// # Errors
    /// What is wrong, as a predicate of the witness.
    pub async fn try_server(&self) -> Result<(), String> {
        let DeviceModel::Net(net) = &self.conf.model else { return Ok(()) };
        let silent = |_| "does not answer".to_owned();
        let failed = |error: Broken| format!("the connection failed: {error}");
        let stream = timeout(net.connect_timeout, connect(net)).await.map_err(silent)??;
        let mut connection = Connection::new(stream, LARGEST);
        let id = Partition::name(std::iter::empty());
        let alone = Partition {
            id,
            members: [self.local].into(),
            configured: [self.local].into(),
            relies: false,
            seen: 0,
        };
        let mut client = Client::new(self.settings(net), alone, Instant::now());
        client.connected(Instant::now());
        loop {
            match client.next_order() {
                Some(Order::Send(mut message)) => {
                    // The server checks the certificate before it asks for the registration.
                    if message.kind == Kind::Init {
                        message = Message {
                            sequence: message.sequence,
                            ..Message::new(Kind::EchoRequest)
                        };
                    }
                    connection.send(&message.encode()).await.map_err(|it| failed(it.into()))?;
                }
                Some(Order::StartTls) => {
                    connection = self.secure(net, connection).await?;
                    client.secured(Instant::now());
                }
                Some(Order::Close(why)) => return Err(why),
                Some(Order::Check) | None => {
                    let answer = timeout(net.connect_timeout, connection.receive())
                        .await
                        .map_err(silent)?
                        .map_err(failed)?;
                    if answer.error == Some(Refusal::InitRequired) {
                        return Ok(());
                    }
                    client.message(&answer, Instant::now());
                }
            }
        }
    }

    /// Speaks with the device until the connection ends; why it did.
    async fn session(
        &self,
        net: &NetDevice,
        client: &mut Client,
        mut connection: Connection,
        ring: &Handle,
        partitions: &mut watch::Receiver<Option<Partition>>,
    ) -> String {
        let mut checks = Checks::new(self.conf.heuristics.as_ref());
        let introduction = Instant::now() + net.connect_timeout;
        let mut yields = self.yields.subscribe();
        follow_ring(client, partitions);
        client.set_yielding(*yields.borrow_and_update(), Instant::now());
        client.connected(Instant::now());
        loop {
            // What is done for one order may give others.
            while let Some(order) = client.next_order() {
                match order {
                    Order::Send(message) => {
                        // A server that takes nothing is as good as a silent one.
                        let sent = timeout(BRISK, connection.send(&message.encode())).await;
                        match sent {
                            Ok(Ok(())) => {}
                            Ok(Err(error)) => return format!("the connection failed: {error}"),
                            Err(_) => return "is not accepting messages".to_owned(),
                        }
                    }
                    Order::StartTls => {
                        connection = match self.secure(net, connection).await {
                            Ok(connection) => connection,
                            Err(why) => return why,
                        };
                        client.secured(Instant::now());
                    }
                    Order::Check => checks.begin(true),
                    Order::Close(why) => return why,
                }
            }
            ring.claim(client.claim());
            if client.is_working() {
                self.say(words(client), false);
            } else if Instant::now() >= introduction {
                return "does not answer".to_owned();
            }
            let next = client.deadline().unwrap_or(introduction);
            tokio::select! {
                message = connection.receive() => match message {
                    Ok(message) => client.message(&message, Instant::now()),
                    Err(Broken::Ended) => return "closed the connection".to_owned(),
                    Err(error) => return format!("the connection failed: {error}"),
                },
                changed = partitions.changed() => {
                    if changed.is_err() {
                        return "is not needed any more".to_owned();
                    }
                    follow_ring(client, partitions);
                }
                Ok(()) = yields.changed() => {
                    client.set_yielding(*yields.borrow_and_update(), Instant::now());
                }
                passed = checks.next() => client.checked(passed, Instant::now()),
                () = sleep_until(next.into()) => client.tick(Instant::now()),
            }
        }
    }

    async fn secure(&self, net: &NetDevice, connection: Connection) -> Result<Connection, String> {
        let (own, exported) = (self.certificates.clone(), Arc::clone(&self.exported));
        // Files, and with old certificates a program that takes its time.
        let identity =
            tokio::task::spawn_blocking(move || Identity::of_cluster(&own, &exported)).await;
        let config = match identity {
            Ok(identity) => identity.and_then(Identity::client),
            Err(error) => return Err(format!("certificates cannot be read: {error}")),
        };
        let config = config.map_err(|error| format!("it requires TLS, but {error}"))?;
        match timeout(net.connect_timeout, connection.connect(config)).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => Err(format!("the TLS handshake failed: {error}")),
            Err(_) => Err("the TLS handshake failed: it does not answer".to_owned()),
        }
    }
}

async fn connect(net: &NetDevice) -> Result<TcpStream, String> {
    let found = tokio::net::lookup_host((net.host.as_str(), net.port)).await;
    let found = found.map_err(|error| format!("cannot be resolved: {error}"))?;
    let wanted = |a: &SocketAddr| net.ipv4.is_none_or(|v4| v4 == a.is_ipv4());
    let mut addresses: Vec<SocketAddr> = found.filter(wanted).collect();
    addresses.sort_by_key(SocketAddr::is_ipv4);
    let mut why = "has no address of the configured IP version".to_owned();
    for address in addresses {
        match TcpStream::connect(address).await {
            Ok(stream) => return Ok(stream),
            Err(error) => why = format!("cannot be reached at {address}: {error}"),
        }
    }
    Err(why)
}

fn follow_ring(client: &mut Client, partitions: &mut watch::Receiver<Option<Partition>>) {
    let partition = partitions.borrow_and_update().clone();
    partition.into_iter().for_each(|partition| client.stands(partition, Instant::now()));
}

fn words(client: &Client) -> &'static str {
    match client.verdict() {
        Some(Vote::Ack) => "this partition has its vote",
        Some(Vote::Nack) => "another partition has its vote, or none",
        _ => "it decides",
    }
}
