//! Units, against a mock of systemd on a real D-Bus connection. `tests/system/scenes/hosts/test_units.py` uses the real one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crm_lrm::operation::{ExecutionStatus, ExitCode};
use crm_lrm::systemd::SystemdPlaces;
use crm_scalar::condition::Severity;
use tokio::net::UnixListener;
use zbus::object_server::SignalEmitter;
use zbus::{ObjectPath, OwnedObjectPath, fdo, interface};

use crate::common::{Bench, operation, until};

const LONG: Duration = Duration::from_secs(60);
const ONCE: Duration = Duration::ZERO;

/// How the played systemd behaves.
#[derive(Default)]
struct Moods {
    /// ActiveState of each unit that exists.
    units: BTreeMap<String, &'static str>,
    /// The result that jobs end with instead of `done`.
    result: Option<&'static str>,
    /// Another client has queued a restart.
    restarting: bool,
    /// Jobs end without a signal.
    silent: bool,
    /// Connections to close when a job is asked for, as `daemon-reexec` does.
    reexecs: u32,
    /// Jobs end without changing the unit.
    futile: bool,
    /// The processes in the unit's control group.
    processes: Vec<u32>,
    /// The unit's file has been removed.
    deleted: bool,
    /// Reloads fail.
    disk_full: bool,
    /// The connections of the executor.
    connections: Vec<zbus::Connection>,
    /// What was called, in order.
    log: Vec<String>,
}

type Shared = Arc<Mutex<Moods>>;

struct Manager(Shared);
struct Unit(Shared);
struct Service;

type UnitRow =
    (String, String, String, String, String, String, OwnedObjectPath, u32, String, OwnedObjectPath);

fn path(name: &str) -> OwnedObjectPath {
    let plain = name.replace(['.', '-'], "_");
    ObjectPath::try_from(format!("/org/freedesktop/systemd1/unit/{plain}")).expect("a path").into()
}

#[interface(name = "org.freedesktop.systemd1.Manager")]
impl Manager {
    fn list_units_by_names(&self, names: Vec<String>) -> Vec<UnitRow> {
        let mut moods = self.0.lock().expect("no panic");
        let name = names[0].clone();
        let state = moods.units.get(&name).copied();
        if state == Some("activating") {
            // The next query finds it active.
            moods.units.insert(name.clone(), "active");
        }
        let load = if state.is_some() && !moods.deleted { "loaded" } else { "not-found" };
        let (state, path, none) = (state.unwrap_or("inactive").into(), path(&name), String::new);
        let (job, kind) = if moods.restarting { (9, "restart".into()) } else { (0, none()) };
        vec![(name, none(), load.into(), state, none(), none(), path.clone(), job, kind, path)]
    }

    fn get_unit_processes(&self, name: String) -> Vec<(String, u32, String)> {
        let moods = self.0.lock().expect("no panic");
        moods.processes.iter().map(|pid| (name.clone(), *pid, String::new())).collect()
    }

    fn reset_failed_unit(&self, name: String) {
        drop(name);
    }

    async fn start_unit(
        &self,
        name: String,
        mode: String,
        #[zbus(signal_emitter)] emitter: SignalEmitter<'_>,
    ) -> fdo::Result<OwnedObjectPath> {
        self.job("start", "active", &name, &mode, &emitter).await
    }

    async fn stop_unit(
        &self,
        name: String,
        mode: String,
        #[zbus(signal_emitter)] emitter: SignalEmitter<'_>,
    ) -> fdo::Result<OwnedObjectPath> {
        self.job("stop", "inactive", &name, &mode, &emitter).await
    }

    fn subscribe(&self) {}

    fn reload(&self) -> fdo::Result<()> {
        let mut moods = self.0.lock().expect("no panic");
        moods.log.push("reload".to_owned());
        if moods.disk_full { Err(fdo::Error::Failed("refusing to reload".into())) } else { Ok(()) }
    }

    #[zbus(signal)]
    async fn job_removed(
        emitter: &SignalEmitter<'_>,
        id: u32,
        job: OwnedObjectPath,
        unit: &str,
        result: &str,
    ) -> zbus::Result<()>;
}

impl Manager {
    async fn job(
        &self,
        verb: &str,
        state: &'static str,
        name: &str,
        mode: &str,
        emitter: &SignalEmitter<'_>,
    ) -> fdo::Result<OwnedObjectPath> {
        let (result, silent, away) = {
            let mut moods = self.0.lock().expect("no panic");
            moods.log.push(format!("{verb} {name} {mode}"));
            let away = moods.reexecs > 0;
            moods.reexecs = moods.reexecs.saturating_sub(1);
            if !away && !moods.futile && moods.result.is_none() {
                moods.units.insert(name.to_owned(), state);
            }
            (moods.result.unwrap_or("done"), moods.silent, away)
        };
        if away {
            let _ = emitter.connection().clone().close().await;
            return Err(fdo::Error::NoReply("systemd begins again".to_owned()));
        }
        let job: OwnedObjectPath =
            ObjectPath::try_from("/org/freedesktop/systemd1/job/7").expect("a path").into();
        // The end of another job, and of this one before its answer: neither may confuse.
        let other = path("other");
        Self::job_removed(emitter, 6, other, name, "failed").await.expect("it is sent");
        if !silent {
            Self::job_removed(emitter, 7, job.clone(), name, result).await.expect("it is sent");
        }
        Ok(job)
    }
}

#[interface(name = "org.freedesktop.systemd1.Unit")]
impl Unit {
    #[zbus(property)]
    fn after(&self) -> Vec<String> {
        Vec::new()
    }

    #[zbus(property)]
    fn before(&self) -> Vec<String> {
        Vec::new()
    }

    #[zbus(property)]
    fn consists_of(&self) -> Vec<String> {
        Vec::new()
    }

    #[zbus(property)]
    fn bound_by(&self) -> Vec<String> {
        Vec::new()
    }

    #[zbus(property)]
    fn drop_in_paths(&self) -> Vec<String> {
        let is_reloaded = self.0.lock().expect("no panic").log.iter().any(|call| call == "reload");
        is_reloaded.then(|| "/zz-crm.conf".to_owned()).into_iter().collect()
    }

    #[zbus(property)]
    fn need_daemon_reload(&self) -> bool {
        false
    }

    #[zbus(property)]
    fn conditions(&self) -> Vec<(String, bool, bool, String, i32)> {
        vec![("ConditionPathExists".into(), false, false, "/etc/web".into(), -1)]
    }

    #[zbus(property)]
    fn condition_result(&self) -> bool {
        false
    }
}

#[interface(name = "org.freedesktop.systemd1.Service")]
impl Service {
    #[zbus(property, name = "Type")]
    fn kind(&self) -> &'static str {
        "notify"
    }

    #[zbus(property)]
    fn kill_mode(&self) -> &'static str {
        "control-group"
    }

    #[zbus(property)]
    fn result(&self) -> &'static str {
        "signal"
    }

    #[zbus(property, name = "ExecMainPID")]
    fn exec_main_pid(&self) -> u32 {
        1
    }

    #[zbus(property)]
    fn exec_main_status(&self) -> i32 {
        9
    }
}

/// An executor whose systemd is played.
fn stage(moods: Moods) -> (Bench, Shared) {
    let moods: Shared = Arc::new(Mutex::new(moods));
    let bench = Bench::with(|config| {
        let socket = config.run_dir.with_file_name("systemd");
        let listener = UnixListener::bind(&socket).expect("a socket");
        config.systemd = SystemdPlaces {
            peer: Some(format!("unix:path={}", socket.display())),
            units: config.run_dir.with_file_name("units"),
        };
        tokio::spawn(serve(listener, Arc::clone(&moods)));
    });
    (bench, moods)
}

async fn serve(listener: UnixListener, moods: Shared) {
    while let Ok((stream, _)) = listener.accept().await {
        let stream = stream.into_std().expect("a stream");
        let mut builder = zbus::connection::Builder::unix_stream(stream)
            .server(zbus::Guid::generate())
            .p2p()
            .serve_at("/org/freedesktop/systemd1", Manager(Arc::clone(&moods)));
        for name in ["web.service", "none.service", "crm.service", "crm-remoted.service"] {
            builder = builder
                .serve_at(path(name), Unit(Arc::clone(&moods)))
                .serve_at(path(name), Service);
        }
        let connection = builder.build().await.expect("a connection");
        moods.lock().expect("no panic").connections.push(connection);
    }
}

fn web(state: &'static str) -> Moods {
    Moods { units: BTreeMap::from([("web.service".to_owned(), state)]), ..Moods::default() }
}

async fn once(bench: &mut Bench, unit: &str, action: &str) -> (ExecutionStatus, i32, String) {
    bench.lrm.execute(operation("web", unit, action, ONCE, LONG, &[]));
    let result = bench.result().await;
    (result.status, result.exit.0, result.exit_reason)
}

#[tokio::test]
async fn a_unit_is_started_watched_and_stopped() {
    let (mut bench, moods) = stage(web("inactive"));
    let drop_in = bench.path("units/web.service.d/zz-crm.conf");
    for (action, exit) in [("monitor", 7), ("start", 0), ("monitor", 0)] {
        assert_eq!(once(&mut bench, "systemd:web", action).await.1, exit, "{action}");
    }
    let text = std::fs::read_to_string(&drop_in).expect("it is there while the unit is ours");
    assert!(text.contains("Restart=no") && text.contains("Before=crm.service"));
    for (action, exit) in [("stop", 0), ("monitor", 7)] {
        assert_eq!(once(&mut bench, "systemd:web", action).await.1, exit, "{action}");
    }
    assert!(!bench.path("units/web.service.d").exists());
    let log = std::mem::take(&mut moods.lock().expect("no panic").log);
    assert_eq!(log, ["reload", "start web.service replace", "stop web.service replace"]);
    assert_eq!(once(&mut bench, "systemd:web", "promote").await.1, 3);
}

#[tokio::test]
async fn a_job_that_fails_is_explained() {
    let (mut bench, _) = stage(Moods { result: Some("dependency"), ..web("inactive") });
    let (status, exit, reason) = once(&mut bench, "systemd:web", "start").await;
    assert_eq!((status, exit), (ExecutionStatus::Done, 1));
    assert!(
        reason.contains("that it requires") && reason.contains("journalctl -u web"),
        "{reason}"
    );
}

#[tokio::test]
async fn the_end_of_a_job_is_seen_without_its_signal() {
    let (mut bench, _) = stage(Moods { silent: true, ..web("inactive") });
    assert_eq!(once(&mut bench, "systemd:web", "start").await.1, 0);
}

#[tokio::test]
async fn a_systemd_that_begins_again_is_waited_for() {
    let (mut bench, moods) = stage(Moods { reexecs: 2, ..web("inactive") });
    assert_eq!(once(&mut bench, "systemd:web", "start").await.1, 0);
    let starts =
        moods.lock().expect("no panic").log.iter().filter(|l| l.starts_with("start")).count();
    assert_eq!(starts, 3);
}

#[tokio::test]
async fn states_on_their_way_are_waited_for_and_failed_is_stopped() {
    let (mut bench, moods) = stage(web("activating"));
    assert_eq!(once(&mut bench, "systemd:web", "monitor").await.1, 0);
    for (state, exit) in [("failed", 7), ("reloading", 0), ("inactive", 7)] {
        moods.lock().expect("no panic").units.insert("web.service".to_owned(), state);
        assert_eq!(once(&mut bench, "systemd:web", "monitor").await.1, exit, "{state}");
    }
}

/// `systemd_stress` of Pacemaker's suite: many resources of one unit at a time, over one bus.
#[tokio::test]
async fn many_operations_share_the_bus() {
    let (mut bench, _) = stage(web("active"));
    for number in 0..100 {
        let resource = format!("web{number}");
        bench.lrm.execute(operation(&resource, "systemd:web", "monitor", ONCE, LONG, &[]));
    }
    for _ in 0..100 {
        assert_eq!(bench.result().await.exit, ExitCode::OK);
    }
}

#[tokio::test]
async fn a_unit_that_is_not_there() {
    let (mut bench, _) = stage(web("inactive"));
    for action in ["monitor", "start"] {
        let (status, exit, reason) = once(&mut bench, "service:none", action).await;
        assert_eq!((status, exit), (ExecutionStatus::NotInstalled, 5), "{action}");
        assert!(reason.contains("none.service"), "{reason}");
    }
    assert_eq!(once(&mut bench, "service:none", "stop").await.1, 0);
}

#[tokio::test]
async fn a_host_without_systemd_says_so() {
    let mut bench = Bench::with(|config| {
        let nowhere = config.run_dir.with_file_name("nowhere");
        config.systemd.peer = Some(format!("unix:path={}", nowhere.display()));
    });
    let (status, exit, reason) = once(&mut bench, "systemd:web", "start").await;
    assert_eq!((status, ExitCode(exit)), (ExecutionStatus::NotInstalled, ExitCode::NOT_INSTALLED));
    assert!(reason.contains("systemd is not running"), "{reason}");
}

#[tokio::test]
async fn a_unit_that_takes_too_long_times_out_and_can_be_taken_back() {
    let moods = Moods { silent: true, ..web("deactivating") };
    let (mut bench, _) = stage(moods);
    let short = Duration::from_millis(300);
    bench.lrm.execute(operation("web", "systemd:web", "monitor", ONCE, short, &[]));
    assert_eq!(bench.result().await.status, ExecutionStatus::Timeout);
    bench.lrm.execute(operation("web", "systemd:web", "monitor", LONG, LONG, &[]));
    until(|| !bench.lrm.running().is_empty()).await;
    assert!(bench.lrm.cancel("web", "monitor", LONG));
    assert_eq!(bench.result().await.status, ExecutionStatus::Cancelled);
}

#[tokio::test]
async fn a_job_that_changes_nothing_is_a_failure() {
    for (state, action, why) in
        [("inactive", "start", "conditions"), ("active", "stop", "still active")]
    {
        let (mut bench, _) = stage(Moods { futile: true, ..web(state) });
        let (_, exit, reason) = once(&mut bench, "systemd:web", action).await;
        assert!(exit == 1 && reason.contains(why), "{action}: {exit} {reason}");
    }
}

#[tokio::test]
async fn a_unit_that_has_left_processes_is_not_stopped() {
    let (mut bench, _) = stage(Moods { processes: vec![4711], ..web("active") });
    for action in ["stop", "monitor"] {
        let (_, exit, reason) = once(&mut bench, "systemd:web", action).await;
        assert!(exit == 1 && reason.contains("4711"), "{action}: {exit} {reason}");
    }
}

#[tokio::test]
async fn a_running_unit_without_a_file_is_stopped() {
    let (mut bench, moods) = stage(Moods { deleted: true, ..web("active") });
    assert_eq!(once(&mut bench, "systemd:web", "stop").await.1, 0);
    assert_eq!(moods.lock().expect("no panic").units["web.service"], "inactive");
}

#[tokio::test]
async fn a_refused_reload_fails_no_operation() {
    let (mut bench, _) = stage(Moods { disk_full: true, ..web("inactive") });
    for action in ["start", "monitor", "stop"] {
        assert_eq!(once(&mut bench, "systemd:web", action).await.1, 0, "{action}");
    }
}

#[tokio::test]
async fn a_unit_that_is_found_running_gets_the_drop_in_unless_it_is_unmanaged() {
    let (mut bench, _) = stage(web("active"));
    for managed in [false, true] {
        let meta = [("CRM_meta_is_managed", &*managed.to_string())];
        bench.lrm.execute(operation("web", "systemd:web", "monitor", ONCE, LONG, &meta));
        assert_eq!(bench.result().await.exit, ExitCode::OK);
        assert_eq!(bench.path("units/web.service.d/zz-crm.conf").exists(), managed);
    }
}

/// Changes the state of web.service, and signals that.
async fn change(moods: &Shared, state: &'static str, restarting: bool) {
    let connection = {
        let mut moods = moods.lock().expect("no panic");
        moods.units.insert("web.service".to_owned(), state);
        moods.restarting = restarting;
        moods.connections[0].clone()
    };
    let changed = BTreeMap::from([("ActiveState", zbus::Variant::from(state))]);
    let body = ("org.freedesktop.systemd1.Unit", changed, Vec::<String>::new());
    let (object, properties) = (path("web.service"), "org.freedesktop.DBus.Properties");
    let signal =
        connection.emit_signal(None::<&str>, object, properties, "PropertiesChanged", &body);
    signal.await.expect("it is sent");
}

#[tokio::test]
async fn a_signal_runs_the_monitor_before_its_interval() {
    let (mut bench, moods) = stage(web("active"));
    bench.lrm.execute(operation("web", "systemd:web", "monitor", LONG * 60, LONG, &[]));
    assert_eq!(bench.result().await.exit, ExitCode::OK);
    change(&moods, "failed", false).await;
    let result = bench.result().await;
    assert_eq!(result.exit, ExitCode::NOT_RUNNING);
    assert!(result.exit_reason.contains("killed by SIGKILL"), "{}", result.exit_reason);
}

#[tokio::test]
async fn a_restart_from_outside_is_a_critical_condition_and_no_failure() {
    let (mut bench, moods) = stage(web("active"));
    bench.lrm.execute(operation("web", "systemd:web", "monitor", LONG * 60, LONG, &[]));
    assert_eq!(bench.result().await.exit, ExitCode::OK);
    change(&moods, "deactivating", true).await;
    until(|| !bench.lrm.conditions().is_empty()).await;
    let (_, condition) = bench.lrm.conditions().remove(0);
    assert_eq!((condition.severity, &*condition.code), (Severity::Critical, "unit-restarting"));
    change(&moods, "active", false).await;
    until(|| bench.lrm.conditions().is_empty()).await;
    // The restart has produced no result, so the next one is that of the stop.
    change(&moods, "inactive", false).await;
    assert_eq!(bench.result().await.exit, ExitCode::NOT_RUNNING);
}

#[tokio::test]
async fn a_fence_device_stops_without_its_agent() {
    let (mut bench, _) = stage(Moods::default());
    assert_eq!(once(&mut bench, "stonith:fence_gone", "start").await.1, 5);
    assert_eq!(once(&mut bench, "stonith:fence_gone", "stop").await.1, 0);
}

#[tokio::test]
async fn a_timeout_names_the_bus_if_that_is_down() {
    let (mut bench, _) = stage(web("inactive"));
    let socket = bench.path("systemd");
    std::fs::remove_file(&socket).and_then(|()| std::fs::write(&socket, "")).expect("a plain file");
    bench.lrm.execute(operation("web", "systemd:web", "start", ONCE, Duration::from_secs(1), &[]));
    let result = bench.result().await;
    assert_eq!(result.status, ExecutionStatus::Timeout);
    assert!(result.exit_reason.contains("dbus.service"), "{}", result.exit_reason);
}
