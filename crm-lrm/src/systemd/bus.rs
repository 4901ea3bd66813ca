//! Typed calls and signals of systemd's D-Bus interface, org.freedesktop.systemd1(5).

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use tokio::sync::broadcast;
use tokio::task::JoinHandle;
use tokio_stream::StreamExt as _;
use zbus::{Connection, MatchRule, Message, MessageStream, OwnedObjectPath, OwnedVariant};

use super::jobs::{DAEMON_UNITS, Queue};
use super::state::{Activity, Job, Outcome, Service, Status};

const NAME: &str = "org.freedesktop.systemd1";
const ROOT: &str = "/org/freedesktop/systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";

/// The most units that are followed through their dependencies.
const MAX_RELATED: usize = 256;

/// A request to systemd has failed.
#[derive(Debug, thiserror::Error)]
pub enum SystemdError {
    /// The machine was not booted with systemd.
    #[error("systemd is not running on this node")]
    Absent,
    /// systemd or the bus is away, as during `daemon-reexec`. The request can be repeated.
    #[error("cannot reach systemd over D-Bus; check dbus.service: {0}")]
    Unavailable(String),
    /// The unit or job does not exist, or is not loaded.
    #[error("systemd: {0}")]
    NotFound(String),
    /// The caller lacks the permission.
    #[error("systemd: {0}")]
    Denied(String),
    /// Any other error.
    #[error("systemd: {0}")]
    Refused(String),
}

impl From<zbus::Error> for SystemdError {
    fn from(error: zbus::Error) -> Self {
        let name = match &error {
            zbus::Error::InputOutput(_) | zbus::Error::Handshake(_) => "Disconnected".to_owned(),
            zbus::Error::MethodError(name, ..) => name.as_str().to_owned(),
            zbus::Error::FDO(error) => zbus::DBusError::name(&**error).as_str().to_owned(),
            _ => String::new(),
        };
        let kind = match name.rsplit('.').next().unwrap_or_default() {
            "NoReply" | "Disconnected" | "ServiceUnknown" | "NameHasNoOwner" | "TimedOut" => {
                Self::Unavailable
            }
            "NoSuchUnit" | "NoSuchJob" => Self::NotFound,
            "AccessDenied" | "InteractiveAuthorizationRequired" => Self::Denied,
            _ => Self::Refused,
        };
        kind(error.to_string())
    }
}

pub(super) type Reply<T> = Result<T, SystemdError>;

/// A reason to read a state again. Signals can be lost, so no result depends on one.
#[derive(Clone, Debug)]
pub(super) enum Signal {
    /// The unit with this object path has changed.
    Changed { path: String, activity: Activity },
    /// A job has ended with a result such as `done` or `dependency`.
    JobEnded { id: u32, result: String },
    /// The connection has closed.
    Lost,
}

/// A row of `ListUnitsByNames`: name, description, load, active and sub state, followed unit, path, and the job's id,
/// type and path.
type UnitRow =
    (String, String, String, String, String, String, OwnedObjectPath, u32, String, OwnedObjectPath);

/// A row of `ListJobs`: id, unit, type, state, and the paths of the job and the unit.
type JobRow = (u32, String, String, String, OwnedObjectPath, OwnedObjectPath);

/// The properties of all interfaces of a unit. Each can be taken once.
pub(super) struct Properties(HashMap<String, OwnedVariant>);

impl Properties {
    pub(super) fn take<T>(&mut self, name: &str) -> Reply<T>
    where
        T: TryFrom<OwnedVariant, Error: Into<zbus::Error>>,
    {
        let missing = || SystemdError::Refused(format!("the unit has no property {name}"));
        let value = self.0.remove(name).ok_or_else(missing)?;
        T::try_from(value).map_err(|error| error.into().into())
    }

    pub(super) fn text(&mut self, name: &str) -> Reply<Option<String>> {
        let text: String = self.take(name)?;
        Ok((!text.is_empty()).then_some(text))
    }
}

/// An open connection.
#[derive(Debug)]
pub(super) struct Bus {
    connection: Connection,
    reader: JoinHandle<()>,
}

impl Drop for Bus {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Bus {
    /// Connects to `peer` or the system bus, and forwards systemd's signals.
    pub(super) async fn open(
        peer: Option<&str>,
        signals: broadcast::Sender<Signal>,
    ) -> Reply<Self> {
        // The test of sd_booted(3).
        let sign = peer.and_then(|address| address.strip_prefix("unix:path="));
        if !Path::new(sign.unwrap_or("/run/systemd/system")).exists() {
            return Err(SystemdError::Absent);
        }
        let builder = match peer {
            Some(address) => zbus::connection::Builder::address(address).p2p(),
            None => zbus::connection::Builder::system(),
        };
        let connection =
            builder.build().await.map_err(|error| SystemdError::Unavailable(error.to_string()))?;
        let rule =
            MatchRule::builder().msg_type(zbus::message::Type::Signal).sender(NAME).build()?;
        let mut stream = MessageStream::for_match_rule(rule, &connection, None).await?;
        let reader = tokio::spawn(async move {
            // Sending fails while nobody listens.
            while let Some(Ok(message)) = stream.next().await {
                let _ = signal(&message).map(|signal| signals.send(signal));
            }
            let _ = signals.send(Signal::Lost);
        });
        let bus = Self { connection, reader };
        bus.call("Subscribe", &()).await?;
        Ok(bus)
    }

    pub(super) async fn status(&self, unit: &str) -> Reply<Status> {
        if unit.contains("@.") {
            return Err(SystemdError::NotFound(format!(
                "the template {unit} needs an instance name"
            )));
        }
        let reply = self.call("ListUnitsByNames", &(vec![unit],)).await?;
        let row = reply.body().deserialize::<Vec<UnitRow>>()?.pop();
        // systemd omits a name that no unit can have.
        let Some((id, _, load, active, _, _, path, job, job_type, _)) = row else {
            return Err(SystemdError::NotFound(format!("{unit} is not a valid unit name")));
        };
        Ok(Status {
            id,
            path: path.as_str().to_owned(),
            has_file: load != "not-found",
            activity: Activity::parse(&active),
            job: (job != 0).then(|| Job { id: job, is_stop: job_type == "stop" }),
        })
    }

    pub(super) async fn active(&self, ids: &[&str]) -> Reply<Vec<String>> {
        let reply = self.call("ListUnitsByPatterns", &(vec!["active"], ids.to_vec())).await?;
        let rows: Vec<UnitRow> = reply.body().deserialize()?;
        Ok(rows.into_iter().map(|row| row.0).filter(|id| ids.contains(&id.as_str())).collect())
    }

    /// Queues a job with `StartUnit` or `StopUnit`, and returns its id.
    pub(super) async fn enqueue(&self, method: &str, unit: &str, mode: &str) -> Reply<u32> {
        let job: OwnedObjectPath = self.call(method, &(unit, mode)).await?.body().deserialize()?;
        let id = job.as_str().rsplit('/').next().and_then(|id| id.parse().ok());
        id.ok_or_else(|| SystemdError::Refused(format!("{} is not a job", job.as_str())))
    }

    /// The jobs that `job` waits for, directly or not. Empty unless the daemon's unit has a job.
    pub(super) async fn queue(&self, job: u32) -> Reply<Queue> {
        let rows: Vec<JobRow> = self.call("ListJobs", &()).await?.body().deserialize()?;
        let daemon = rows.iter().filter(|row| DAEMON_UNITS.contains(&row.1.as_str()));
        let mut queue = Queue { daemon: daemon.map(|row| row.0).collect(), ..Queue::default() };
        let waits = |id: u32| rows.iter().any(|row| row.0 == id && row.3 == "waiting");
        let mut pending = if queue.daemon.is_empty() { Vec::new() } else { vec![job] };
        while let Some(id) = pending.pop() {
            if !waits(id) || queue.daemon.contains(&id) || queue.blockers.contains_key(&id) {
                continue;
            }
            let blockers: Vec<JobRow> = match self.call("GetJobBefore", &(id,)).await {
                Err(SystemdError::NotFound(_)) => Vec::new(),
                reply => reply?.body().deserialize()?,
            };
            pending.extend(blockers.iter().map(|row| row.0));
            queue.blockers.insert(id, blockers.iter().map(|row| row.0).collect());
        }
        Ok(queue)
    }

    /// The units that one of the `relations`, such as `Before`, leads to from a unit.
    pub(super) async fn neighbors(&self, path: &str, relations: &[&str]) -> Reply<Vec<String>> {
        let mut units = Vec::new();
        for relation in relations {
            units.extend(self.property::<Vec<String>>(path, "Unit", relation).await?);
        }
        Ok(units)
    }

    /// The same in any number of steps from any of `units`, nearest first and without those.
    pub(super) async fn related(&self, units: &[&str], relations: &[&str]) -> Reply<Vec<String>> {
        let mut found: Vec<String> = units.iter().map(|unit| (*unit).to_owned()).collect();
        let mut seen: BTreeSet<String> = found.iter().cloned().collect();
        let mut next = 0;
        while let Some(unit) = found.get(next).filter(|_| next < MAX_RELATED) {
            let neighbors = match self.status(unit).await {
                Err(SystemdError::NotFound(_)) => Vec::new(),
                status => self.neighbors(&status?.path, relations).await?,
            };
            found.extend(neighbors.into_iter().filter(|unit| seen.insert(unit.clone())));
            next += 1;
        }
        Ok(found.split_off(units.len()))
    }

    /// Whether a unit is ordered after the daemon's, directly or as with `After=multi-user.target`.
    pub(super) async fn follows_daemon(&self, status: &Status) -> Reply<bool> {
        let later = self.related(&DAEMON_UNITS, &["Before"]).await?;
        // A stopped unit may be unloaded, and then only its own side has the dependency.
        let after = self.neighbors(&status.path, &["After"]).await?;
        let is_late = |unit: &String| later.contains(unit) || DAEMON_UNITS.contains(&unit.as_str());
        Ok(is_late(&status.id) || after.iter().any(is_late))
    }

    /// The processes in a unit's control group.
    pub(super) async fn processes(&self, unit: &str) -> Reply<Vec<u32>> {
        let rows: Vec<(String, u32, String)> = match self.call("GetUnitProcesses", &(unit,)).await {
            // systemd keeps a unit loaded while it has processes.
            Err(SystemdError::NotFound(_)) => Vec::new(),
            reply => reply?.body().deserialize()?,
        };
        Ok(rows.into_iter().map(|(_, pid, _)| pid).collect())
    }

    pub(super) async fn service(&self, path: &str) -> Reply<Service> {
        let result: String = self.property(path, "Service", "Result").await?;
        let mut status = self.property(path, "Service", "ExecMainStatus").await?;
        // After the failure of another process, such as `ExecStartPost=`, the status is systemd's signal to the main one.
        if result == "exit-code" {
            let code: i32 = self.property(path, "Service", "ExecMainCode").await?;
            if code != nix::libc::CLD_EXITED {
                status = 0;
            }
        }

        Ok(Service {
            kind: self.property(path, "Service", "Type").await?,
            kill_mode: self.property(path, "Service", "KillMode").await?,
            main_pid: self.property(path, "Service", "ExecMainPID").await?,
            outcome: Outcome::parse(&result, status),
        })
    }

    /// Clears a unit's failure and its start rate limit.
    pub(super) async fn reset_failed(&self, unit: &str) -> Reply<()> {
        match self.call("ResetFailedUnit", &(unit,)).await {
            Err(SystemdError::NotFound(_)) => Ok(()),
            reply => reply.map(drop),
        }
    }

    /// Sends a signal to all processes of a unit. They may have exited by now, so errors are ignored.
    pub(super) async fn kill(&self, unit: &str, signal: nix::sys::signal::Signal) {
        let _ = self.call("KillUnit", &(unit, "all", signal as i32)).await;
    }

    /// Undoes `systemctl freeze`. Most units are not frozen or cannot be, so errors are ignored.
    pub(super) async fn thaw(&self, unit: &str) {
        let _ = self.call("ThawUnit", &(unit,)).await;
    }

    pub(super) async fn reload(&self) -> Reply<()> {
        self.call("Reload", &()).await.map(drop)
    }

    /// A property of the interface `Unit`, `Service`, `Mount` and so on.
    pub(super) async fn property<T>(&self, path: &str, interface: &str, name: &str) -> Reply<T>
    where
        T: TryFrom<OwnedVariant, Error: Into<zbus::Error>>,
    {
        let body = (format!("{NAME}.{interface}"), name);
        let reply = self.connection.call_method(Some(NAME), path, Some(PROPERTIES), "Get", &body);
        let value: OwnedVariant = reply.await?.body().deserialize()?;
        T::try_from(value).map_err(|error| error.into().into())
    }

    /// systemd parses an inactive unit for every request, so this is much cheaper than many single properties.
    pub(super) async fn properties(&self, path: &str) -> Reply<Properties> {
        let reply =
            self.connection.call_method(Some(NAME), path, Some(PROPERTIES), "GetAll", &("",));
        Ok(Properties(reply.await?.body().deserialize()?))
    }

    async fn call<B>(&self, method: &str, body: &B) -> Reply<Message>
    where
        B: serde::Serialize + zbus::DynamicType + Sync,
    {
        Ok(self.connection.call_method(Some(NAME), ROOT, Some(MANAGER), method, body).await?)
    }
}

fn signal(message: &Message) -> Option<Signal> {
    let (header, body) = (message.header(), message.body());
    match header.member()?.as_str() {
        "JobRemoved" => {
            let (id, _, _, result): (u32, OwnedObjectPath, String, String) =
                body.deserialize().ok()?;
            Some(Signal::JobEnded { id, result })
        }
        "PropertiesChanged" => {
            let (_, mut changed, _): (String, HashMap<String, OwnedVariant>, Vec<String>) =
                body.deserialize().ok()?;
            let state = String::try_from(changed.remove("ActiveState")?).ok()?;
            let path = header.path()?.as_str().to_owned();
            Some(Signal::Changed { path, activity: Activity::parse(&state) })
        }
        _ => None,
    }
}
