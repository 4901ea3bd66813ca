use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

use super::*;
use crate::table::{self, Table};

/// A kernel that only remembers.
#[derive(Clone, Default)]
struct Memory(Arc<Mutex<(Table, Vec<SyncDaemon>)>>);

impl Balancer for Memory {
    fn table(&mut self) -> io::Result<Table> {
        Ok(self.0.lock().unwrap().0.clone())
    }

    fn apply(&mut self, change: &table::Change) -> io::Result<()> {
        if let table::Change::AddService(_, service) | table::Change::SetService(_, service) =
            change
            && Some(&service.scheduler) == table::Name::new("missing").as_ref()
        {
            return Err(io::ErrorKind::Unsupported.into());
        }
        change.perform(&mut self.0.lock().unwrap().0);
        Ok(())
    }

    fn sync_daemons(&mut self) -> io::Result<Vec<SyncDaemon>> {
        Ok(self.0.lock().unwrap().1.clone())
    }

    fn start_sync(&mut self, daemon: &SyncDaemon) -> io::Result<()> {
        let daemons = &mut self.0.lock().unwrap().1;
        if daemon.interface == "missing" {
            return Err(io::ErrorKind::NotFound.into());
        }
        if daemons.iter().any(|running| running.role == daemon.role) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }

        daemons.push(daemon.clone());
        Ok(())
    }

    fn stop_sync(&mut self, role: SyncRole) -> io::Result<()> {
        self.0.lock().unwrap().1.retain(|daemon| daemon.role != role);
        Ok(())
    }
}

impl Memory {
    /// The table as text, once it is so.
    async fn becomes(&self, wanted: &str) {
        let wait = async {
            while table::write(&self.0.lock().unwrap().0) != wanted {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(60), wait).await;
        assert!(waited.is_ok(), "{}", table::write(&self.0.lock().unwrap().0));
    }
}

/// A web server on loopback that answers every request with what the status says now.
fn server(ip: &str, status: &Arc<Mutex<&'static str>>) -> SocketAddr {
    let listener = TcpListener::bind((ip, 0)).unwrap();
    let at = listener.local_addr().unwrap();
    let status = Arc::clone(status);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 1024]);
            let _ = write!(stream, "HTTP/1.1 {}\r\n\r\n", status.lock().unwrap());
        }
    });
    at
}

fn settings(place: &Path, text: &str) -> Settings {
    std::fs::write(place.join("lvs.cf"), text).unwrap();
    Settings {
        name: "test".to_owned(),
        place: place.to_owned(),
        source: Source::File(place.join("lvs.cf")),
        role: Role::Backup,
        out: Vec::new(),
        sync: Some(("eth1".to_owned(), 7)),
        log: place.join("log"),
    }
}

/// Everything but the kernel: a server dies, is taken out, comes back; the director takes over and ends.
#[tokio::test]
async fn a_director_at_work() {
    let place = tempfile::tempdir().unwrap();
    let (kernel, status) = (Memory::default(), Arc::new(Mutex::new("200 OK")));
    let at = server("127.0.0.1", &status);
    let text = format!(
        "checkinterval=50ms\nvirtual=10.0.0.1:80\n\treal={at} masq\n\tservice=http\n\
         \tfallback=127.0.0.9\n"
    );
    let (tell, told) = mpsc::channel(16);
    let running =
        Running::new(settings(place.path(), &text), kernel.clone(), tell.clone()).unwrap();
    let running = tokio::spawn(running.serve(told));
    let ask = async |request| {
        let (say, said) = oneshot::channel();
        tell.send(Message::Request(request, say)).await.ok().unwrap();
        said.await.unwrap()
    };

    // As a backup it knows its servers and leaves the kernel alone.
    let ready = async {
        while !matches!(ask(Request::Report).await, Answer::Report(report) if report.ready) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), ready).await.unwrap();
    kernel.becomes("").await;
    assert_eq!(ask(Request::Role(Role::Director)).await, Answer::Done);
    let service = "-A -t 10.0.0.1:80 -s wrr\n";
    let server = |weight| format!("{service}-a -t 10.0.0.1:80 -r {at} -m -w {weight}\n");
    // Without waiting for a check.
    assert_eq!(table::write(&kernel.0.lock().unwrap().0), server(1));
    assert_eq!(
        kernel.0.lock().unwrap().1[..],
        [SyncDaemon { role: SyncRole::Director, interface: "eth1".to_owned(), id: 7 }]
    );

    *status.lock().unwrap() = "500 Oops";
    kernel.becomes(&format!("{service}-a -t 10.0.0.1:80 -r 127.0.0.9:80 -g -w 1\n")).await;
    *status.lock().unwrap() = "200 OK";
    kernel.becomes(&server(1)).await;
    assert_eq!(ask(Request::Out(vec!["127.0.0.1".into()])).await, Answer::Done);
    let out = server(0) + "-a -t 10.0.0.1:80 -r 127.0.0.9:80 -g -w 1\n";
    kernel.becomes(&out).await;
    assert!(matches!(ask(Request::Out(vec!["web?".into()])).await, Answer::Refused(_)));

    // A file that is wrong changes nothing; the next one does.
    std::fs::write(place.path().join("lvs.cf"), "colour=red\n").unwrap();
    assert!(matches!(ask(Request::Read).await, Answer::Refused(why) if why.contains("colour")));
    assert!(
        matches!(ask(Request::Report).await, Answer::Report(report) if report.problem.is_some())
    );
    kernel.becomes(&out).await;
    std::fs::write(place.path().join("lvs.cf"), "virtual=10.0.0.2:80\n").unwrap();
    assert_eq!(ask(Request::Read).await, Answer::Done);
    kernel.becomes("-A -t 10.0.0.2:80 -s wrr\n").await;
    assert_eq!(ask(Request::Role(Role::Backup)).await, Answer::Done);
    kernel.becomes("").await;
    let log = std::fs::read_to_string(place.path().join("log")).unwrap();
    assert!(log.contains("is down: the status is 500 Oops"), "{log}");
    running.abort();
}

/// Who was killed leaves services; the next one removes those that are no longer wanted.
#[tokio::test]
async fn what_a_killed_director_left_is_found() {
    let place = tempfile::tempdir().unwrap();
    let old = "-A -t 10.0.0.1:80 -s rr\n-A -t 10.0.0.2:80 -s rr\n-A -t 10.0.0.3:80 -s rr\n";
    let kernel = Memory::default();
    kernel.0.lock().unwrap().0 = table::read(old).unwrap();
    let note = "-A -t 10.0.0.1:80 -s rr\n-A -t 10.0.0.2:80 -s rr\n";
    std::fs::write(place.path().join("test.services"), note).unwrap();
    let (tell, _told) = mpsc::channel(16);
    let text = "virtual=10.0.0.2:80\n\tscheduler=wlc\n";
    let settings = Settings { role: Role::Director, ..settings(place.path(), text) };
    let mut running = Running::new(settings, kernel.clone(), tell).unwrap();
    running.update_kernel();
    kernel.becomes("-A -t 10.0.0.2:80 -s wlc\n-A -t 10.0.0.3:80 -s rr\n").await;
    running.stop();
    kernel.becomes("-A -t 10.0.0.3:80 -s rr\n").await;
}

/// A host with several directors.
struct Host {
    place: tempfile::TempDir,
    kernel: Memory,
}

impl Host {
    fn new() -> Self {
        Self { place: tempfile::tempdir().unwrap(), kernel: Memory::default() }
    }

    fn start_backup(&self, number: u8, interface: &str) -> Running<Memory> {
        let settings = Settings {
            name: format!("lvs{number}"),
            sync: Some((interface.into(), 0)),
            ..settings(self.place.path(), &format!("virtual=10.0.0.{number}:80\n"))
        };
        Running::new(settings, self.kernel.clone(), mpsc::channel(1).0).unwrap()
    }

    fn daemons(&self) -> String {
        let describe = |daemon: &SyncDaemon| format!("{:?} {}", daemon.role, daemon.interface);
        let mut daemons = Vec::from_iter(self.kernel.0.lock().unwrap().1.iter().map(describe));
        daemons.sort();
        daemons.join(", ")
    }
}

#[test]
fn a_sync_daemon_runs_while_any_director_needs_it() {
    let host = Host::new();
    let mut first = host.start_backup(1, "eth1");
    first.take_role(Role::Director).unwrap();
    assert_eq!(host.daemons(), "Director eth1");

    let mut second = host.start_backup(2, "eth1");
    assert_eq!(host.daemons(), "Backup eth1, Director eth1");
    second.take_role(Role::Director).unwrap();
    assert_eq!(host.daemons(), "Director eth1");
    first.take_role(Role::Backup).unwrap();
    assert_eq!(host.daemons(), "Backup eth1, Director eth1");

    second.take_role(Role::Backup).unwrap();
    second.stop();
    assert_eq!(host.daemons(), "Backup eth1");
    first.stop();
    assert_eq!(host.daemons(), "");
}

#[test]
fn a_missing_sync_daemon_is_restored() {
    let mut host = Host::new();
    let mut director = host.start_backup(1, "eth1");
    host.kernel.stop_sync(SyncRole::Backup).unwrap();

    director.refresh_from_kernel();
    assert_eq!(host.daemons(), "Backup eth1");
}

#[test]
fn a_sync_daemon_that_cannot_start_prevents_no_promotion() {
    let host = Host::new();
    let mut director = host.start_backup(1, "missing");

    director.take_role(Role::Director).unwrap();
    assert!(matches!(director.sync_problem, Some(SyncProblem::Failed(_))));
}

#[test]
fn a_director_with_other_sync_settings_waits_for_the_daemon() {
    let host = Host::new();
    let mut first = host.start_backup(1, "eth1");
    let mut second = host.start_backup(2, "eth2");
    assert_eq!(host.daemons(), "Backup eth1");
    assert!(matches!(second.sync_problem, Some(SyncProblem::Conflict(_))));

    first.stop();
    assert_eq!(host.daemons(), "Backup eth2");
    second.refresh_from_kernel();
    assert_eq!(second.sync_problem, None);
}

#[test]
fn the_cleanup_of_a_killed_director_withdraws_only_its_claim() {
    let host = Host::new();
    drop(host.start_backup(1, "eth1"));
    drop(host.start_backup(2, "eth1"));

    for (name, remaining) in [("lvs1", "Backup eth1"), ("lvs2", "")] {
        assert!(has_leftovers(host.place.path(), name));
        clean(host.place.path(), name, host.kernel.clone()).unwrap();
        assert_eq!(host.daemons(), remaining);
    }
}

#[tokio::test]
async fn a_backup_takes_over_with_updated_parameters() {
    let host = Host::new();
    let (tell, mut told) = mpsc::channel(1);
    let settings = settings(host.place.path(), "virtual=10.0.0.1:80\n");
    let mut director = Running::new(settings, host.kernel.clone(), tell).unwrap();

    let parameters = [("virtual", "10.0.0.1:8080"), ("real", "127.0.0.2")];
    let update = Request::Update {
        source: Source::Parameters(
            parameters.map(|(name, value)| (name.into(), value.into())).into(),
        ),
        out: vec!["127.0.0.2".into()],
        sync: Some(("eth2".into(), 0)),
    };
    director.answer(update, oneshot::channel().0);
    director.handle(told.recv().await.unwrap());
    director.take_role(Role::Director).unwrap();

    let services = director.director.report(Instant::now());
    assert_eq!(services[0].service, "tcp 10.0.0.1:8080");
    assert_eq!(services[0].servers[0].state.word(), "out");
    assert_eq!(host.daemons(), "Director eth2");
}

/// Ten thousand checks a minute. Says what they cost; run with `--ignored --nocapture`.
#[test]
#[ignore = "measures for half a minute"]
fn the_cost_of_checks() {
    use rustix::time::{ClockId, clock_gettime};
    let place = tempfile::tempdir().unwrap();
    // All addresses of 127/8 are this host's.
    let port = server("0.0.0.0", &Arc::new(Mutex::new("200 OK"))).port();
    // A thousand servers every six seconds, by a request each.
    let mut text = "checkinterval=6\n".to_owned();
    for service in 0..4 {
        text += &format!("virtual=10.0.0.{service}:80\n\tservice=http\n");
        text += &format!(
            "\treal=127.0.{service}.1->127.0.{service}.250:{port} masq\n\tcheckport={port}\n"
        );
    }
    let settings = Settings { role: Role::Director, ..settings(place.path(), &text) };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (tell, told) = mpsc::channel(16);
        let running = Running::new(settings, Memory::default(), tell).unwrap();
        let work = running.serve(told);
        tokio::pin!(work);
        let _ = tokio::time::timeout(Duration::from_secs(6), &mut work).await;
        let spent = || {
            let time = clock_gettime(ClockId::ThreadCPUTime);
            time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
        };
        let (start, time) = (spent(), Instant::now());
        let _ = tokio::time::timeout(Duration::from_secs(24), &mut work).await;
        let share = (spent() - start) / time.elapsed().as_secs_f64();
        println!("10000 checks a minute: {:.1} % of a core", share * 100.0);
    });
}

#[test]
fn a_refused_change_is_remembered_until_one_succeeds() {
    let place = tempfile::tempdir().unwrap();
    let mut keeper = Keeper::open(Memory::default(), place.path().join("note")).unwrap();

    let absences = ["missing", "rr", "missing", "rr"].map(|scheduler| {
        keeper.update(&table::read(&format!("-A -t 10.0.0.1:80 -s {scheduler}\n")).unwrap());
        keeper.refusals().pop().map(|refusal| refusal.is_absent)
    });
    assert_eq!(absences, [Some(true), None, Some(false), None]);
}
