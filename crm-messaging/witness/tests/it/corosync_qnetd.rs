//! Our client with corosync's own server: one of two nodes gets quorum from it.
//!
//! `CRM_QNETD=path` names corosync-qnetd. With `CRM_QNETD_NSS=directory`, where
//! corosync-qnetd-certutil has made its certificates, and `CRM_QNETD_CLUSTER=file`, a certificate for the
//! cluster `web` as text, TLS is tried as well.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crm_messaging::config::{AuthKey, ClusterConf};
use crm_messaging::engine::{self, EngineConfig};
use crm_messaging::group::{Event, NodeId};
use crm_witness::Follower;
use libtest_mimic::{Arguments, Failed, Trial};

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).map(PathBuf::from)
}

fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

/// The node list has two nodes, of which one runs.
fn conf(port: u16, algorithm: &str, tls: &str) -> ClusterConf {
    let ring = free_port();
    let text = format!(
        "totem {{\ncluster_name: web\nmcastport: {ring}\n}}\nnodelist {{\n\
         node {{\nnodeid: 1\nname: a\nring0_addr: 127.0.0.1\n}}\n\
         node {{\nnodeid: 2\nname: b\nring0_addr: 127.0.0.2\n}}\n}}\n\
         quorum {{\ndevice {{\nmodel: net\nnet {{\nhost: 127.0.0.1\nport: {port}\n\
         algorithm: {algorithm}\ntls: {tls}\n}}\n}}\n}}\n"
    );
    ClusterConf::parse("f", &text).unwrap()
}

fn gets_the_vote(algorithm: &str, tls: &str) -> Result<(), Failed> {
    let directory = tempfile::tempdir()?;
    let place = |name: &str| directory.path().join(name).display().to_string();
    let port = free_port();
    let mut advanced = format!("lock_file={},local_socket_file={}", place("lock"), place("sock"));
    if let Some(nss) = variable("CRM_QNETD_NSS") {
        advanced += &format!(",nss_db_dir={}", nss.display());
    }
    let program = variable("CRM_QNETD").ok_or("CRM_QNETD is not set")?;
    let mut command = Command::new(program);
    command.args(["-f", "-d", "-l", "127.0.0.1", "-p", &port.to_string()]);
    command.args(["-s", if tls == "off" { "off" } else { "req" }, "-S", &advanced]);
    let _server = Server(command.stdout(Stdio::null()).spawn()?);
    let conf = conf(port, algorithm, tls);
    let key = AuthKey::new(vec![7; 32]).ok_or("the key is too short")?;
    let mut config = EngineConfig::new(&conf, NodeId(1), key, directory.path().to_owned())?;
    config.realtime = false;
    let certificates = variable("CRM_QNETD_CLUSTER").unwrap_or_default();
    let follower = Follower::new(&conf, NodeId(1), certificates).ok_or("no device")?;
    let report = follower.report();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let quorate = runtime.block_on(async {
        let (ring, mut events) = engine::start(config)?;
        tokio::spawn(follower.run(ring));
        let quorum = async {
            loop {
                match events.recv().await {
                    Some(Event::View(view)) if view.quorate => return true,
                    Some(_) => {}
                    None => return false,
                }
            }
        };
        let quorate = tokio::time::timeout(Duration::from_secs(120), quorum).await;
        Ok::<bool, Failed>(quorate.unwrap_or(false))
    })?;
    runtime.shutdown_background();
    if quorate { Ok(()) } else { Err(format!("no quorum: {}", report.borrow().says).into()) }
}

/// A test that lacks its program or certificates is ignored, or fails with `CRM_NO_SKIPS=1`.
pub fn trials(arguments: &Arguments) -> Vec<Trial> {
    let trial = |name: &str, algorithm: &'static str, tls: &'static str| {
        let needed: &[&str] = match tls {
            "off" => &["CRM_QNETD"],
            _ => &["CRM_QNETD", "CRM_QNETD_NSS", "CRM_QNETD_CLUSTER"],
        };
        let name = format!("corosync_qnetd::{name}");
        let Some(unset) = needed.iter().find(|name| variable(name).is_none()) else {
            return Trial::test(name, move || gets_the_vote(algorithm, tls));
        };
        let reason = format!("{name} needs corosync-qnetd: set {unset}");
        let is_ignored = !crm_sim::seeds::is_set("CRM_NO_SKIPS");
        let trial = Trial::test(name, {
            let reason = reason.clone();
            move || Err(reason.into())
        });
        if is_ignored && !arguments.list && !arguments.is_filtered_out(&trial) {
            let _ = writeln!(std::io::stderr(), "ignored: {reason}");
        }
        trial.with_ignored_flag(is_ignored)
    };
    vec![
        trial("half_of_a_cluster_gets_the_vote", "ffsplit", "off"),
        trial("half_of_a_cluster_gets_the_vote_with_lms", "lms", "off"),
        trial("half_of_a_cluster_gets_the_vote_with_tls", "ffsplit", "required"),
    ]
}
