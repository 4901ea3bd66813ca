//! What the import and its check find on this machine. Nothing here changes it.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use crm_client::import::{differences, primitives, read_cib};
use crm_client::{files, paths};
use crm_core::cib::Element;
use crm_core::model::properties::{Properties, name, written};
use crm_language::message::Message;
use crm_lrm::calls::settings::{self, saved_by_rpm};
use crm_lrm::neighbors;
use crm_messaging::config::ClusterConf;
use crm_remote::credentials;

use super::pacemaker::{Files, is_in_maintenance};
use super::witness::Witness;
use super::{agents, conf, environment, units};
use crate::conf_file::{self, of_new_cluster, on_corosync};
use crate::levels::cluster::export;
use crate::session::{Failure, Session};
use crate::setup::init;

/// The processes that matter, as the kernel names them.
const PROCESSES: [&str; 4] = ["pacemakerd", "corosync", "sbd", "dlm_controld"];

/// What one of two nodes without fencing does when it has lost the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Partition {
    /// It takes over, as under Pacemaker.
    Serve,
    /// It waits for an administrator.
    Wait,
}

/// Whether Pacemaker would fail over unattended with these files, and this program would not.
pub(super) fn stops_failing_over(conf: &ClusterConf, document: &Element) -> bool {
    let properties = Properties::in_force(document);
    let is_pair =
        conf.quorum.two_node && conf.nodes.len() == 2 && conf.quorum_options.device.is_none();
    is_pair && !properties.is_fencing_enabled() && !properties.ignores_quorum()
}

/// Everything that the plan depends on.
pub(super) struct Facts {
    pub(super) keeps_corosync: bool,
    /// The user's choice.
    pub(super) partition: Option<Partition>,
    /// `conf` has Corosync's default timeout, which corosync.conf leaves out.
    pub(super) adds_token: bool,
    /// The cluster.conf that this node will have.
    pub(super) conf: ClusterConf,
    /// Pacemaker's CIB. Only one node needs it.
    pub(super) document: Result<Element, Failure>,
    /// An earlier import has written this cluster.conf.
    pub(super) is_imported: bool,
    pub(super) daemon_runs: bool,
    /// Files of another cluster, or of an earlier configuration, that are in the way.
    pub(super) conflicts: Vec<Message>,
    pub(super) running: Vec<&'static str>,
    pub(super) agents: Vec<agents::Used>,
    pub(super) witness: Option<Witness>,
    /// None if the daemon has its files elsewhere, and is thus not this machine's cluster manager.
    pub(super) machine: Option<Machine>,
}

/// What surrounds the cluster manager.
pub(super) struct Machine {
    /// None without systemd.
    pub(super) units: Option<units::Units>,
    pub(super) environment: Result<environment::Files, String>,
    pub(super) sbd: Result<Sbd, String>,
    /// Why this node cannot connect to remote nodes. No handshake is tried: Pacemaker would take it for a takeover, and
    /// drop its own connection.
    pub(super) remote_problem: Option<String>,
    pub(super) has_remote_key: bool,
    /// crmsh's program, if it is what `crm` runs.
    pub(super) crmsh: Option<PathBuf>,
}

/// The configuration of sbd.
pub(super) struct Sbd {
    pub(super) settings: crm_sbd::Settings,
    pub(super) file: PathBuf,
    /// What rpm has left of that file.
    pub(super) saved: Option<PathBuf>,
}

impl Facts {
    /// # Errors
    /// There is no usable corosync.conf.
    pub(super) fn gather(
        session: &mut Session,
        theirs: &Files,
        keeps_corosync: bool,
        partition: Option<Partition>,
    ) -> Result<Facts, Failure> {
        let path = theirs.conf.display().to_string();
        let text = of_new_cluster(&files::read_text(&path)?);
        let text = if keeps_corosync { on_corosync::for_cluster_conf(&text) } else { text };
        let parse = |text: &str| {
            let conf = ClusterConf::parse(&path, text);
            conf.map_err(|wrong| wrong.to_string().trim_start_matches("error: ").to_owned())
        };
        let plain =
            parse(&if keeps_corosync { text } else { conf::with_node_ids(&text, conf::resolve) })?;
        let tolerant = conf::with_token(&plain).filter(|_| !keeps_corosync);
        let own = conf_file::read_config().ok().map(|own| of_new_cluster(&own));
        let is_own = |text: &str| {
            own.as_ref().is_some_and(|own| own == text || export::with_encryption(own) == text)
        };
        // The cluster's own export, or an import by an earlier release, has no token.
        let tolerant = tolerant.filter(|_| !is_own(plain.text()));
        let (adds_token, conf) =
            (tolerant.is_some(), tolerant.as_deref().map_or(Ok(plain), parse)?);
        let is_imported = is_own(conf.text());
        let mut document = read_cib(&theirs.cib).map_err(Failure::from);
        if let Ok(document) = &mut document
            && partition == Some(Partition::Serve)
        {
            if !keeps_corosync && stops_failing_over(&conf, document) {
                written::set(document, name::QUORUM_POLICY, Some("ignore"));
            } else {
                session.warn("--partition has no effect: it is for two nodes that would wait for lack of fencing");
            }
        }
        let daemon_runs = session.access.is_live() && session.access.state(None).is_ok();
        let mut conflicts = Vec::new();
        if !is_imported {
            // A cluster without a key gets one on its first node, which the administrator copies to the others.
            let own_key = std::fs::read(paths::authkey()).ok();
            let is_copy = std::fs::read(&theirs.key).ok().is_none_or(|key| Some(key) == own_key);
            let outcome =
                if is_copy { init::has_no_cluster_conf() } else { init::belongs_to_none() };
            if let Err(Failure::Message(message)) = outcome {
                conflicts.push(*message);
            }
        }
        let mut agents = Vec::new();
        if let Ok(document) = &document
            && !(is_imported && daemon_runs)
        {
            conflicts.extend(stored_conflict(session, document, &theirs.cib));
            agents = agents::gather(session.agents.as_mut(), document);
        }
        let is_replaced = !(keeps_corosync || is_imported && daemon_runs);
        Ok(Facts {
            witness: is_replaced.then(|| Witness::gather(&conf)).flatten(),
            keeps_corosync,
            partition,
            adds_token,
            conf,
            document,
            is_imported,
            daemon_runs,
            conflicts,
            running: PROCESSES.into_iter().filter(|name| neighbors::find(name).is_some()).collect(),
            agents,
            machine: crm_client::systemd::manages_machine().then(Machine::gather),
        })
    }

    pub(super) fn runs(&self, process: &str) -> bool {
        self.running.contains(&process)
    }
}

impl Machine {
    fn gather() -> Machine {
        let sbd = Sbd::gather();
        let sbd_file = sbd.as_ref().ok().map(|sbd| sbd.saved.as_ref().unwrap_or(&sbd.file));
        let remote =
            credentials::variables().and_then(|all| credentials::Settings::new(&all).for_client());
        Machine {
            units: units::Units::gather(),
            environment: environment::Files::gather(sbd_file).map_err(|error| error.to_string()),
            sbd,
            remote_problem: remote.err(),
            has_remote_key: credentials::read_key(credentials::AUTHKEY.as_ref()).is_ok(),
            crmsh: crmsh(),
        }
    }
}

impl Sbd {
    fn gather() -> Result<Sbd, String> {
        let file = crm_sbd::settings::file();
        let saved = saved_by_rpm(&file);
        let variables: std::io::Result<settings::Variables> = match &saved {
            Some(saved) => crm_text::environment::read([saved]),
            None => crm_sbd::settings::variables(),
        };
        let settings = crm_sbd::Settings::new(&variables.map_err(|error| error.to_string())?);
        Ok(Sbd { settings, file, saved })
    }
}

/// The first `crm` in `PATH`, if it is a script that loads crmsh.
fn crmsh() -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let first =
        std::env::split_paths(&path).map(|at| at.join("crm")).find(|file| file.is_file())?;
    let mut head = String::new();
    std::fs::File::open(&first).ok()?.take(16 << 10).read_to_string(&mut head).ok()?;
    (head.starts_with("#!") && head.contains("crmsh")).then_some(first)
}

/// A configuration from before Pacemaker's, on which the daemon would act as soon as it starts.
fn stored_conflict(session: &Session, document: &Element, from: &Path) -> Option<Message> {
    let state = paths::state();
    let snapshot = state.join("cib/cib.xml");
    let stored = read_cib(&snapshot).ok()?;
    if is_in_maintenance(&stored)
        || primitives(&stored) == 0
        || differences::modified(from) < differences::modified(&snapshot)
    {
        return None;
    }
    let lines = differences::between(&stored, document, &session.options.hidden())?;
    let message = Message::error(format!(
        "this node has an earlier configuration (-) that differs from {} (+) and is not in maintenance mode, so the \
         daemon would act on it:\n{lines}",
        from.display()
    ));
    Some(message.help(format!("move {} away on all nodes, and import again", state.display())))
}
