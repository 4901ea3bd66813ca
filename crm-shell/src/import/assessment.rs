//! The assessment with which the report ends: of a translation, or of the running cluster.

use std::time::{Duration, Instant};

use crm_assess::{Baseline, Report, Scope, Settings};
use crm_client::predict::environment::local_settings;
use crm_client::predict::{Predictor, Snapshot};
use crm_core::cib::Element;
use crm_core::edit::empty_configuration;
use crm_import::cluster::Node;
use crm_import::config::Statement;
use crm_import::{Import, System};
use crm_language::agents::Installed;
use crm_language::configuration::Configuration;
use crm_language::draft::{Checks, Draft, Editing, Method};
use crm_messaging::config::ClusterConf;

use crate::session::Session;

/// The most primitives times nodes that are assessed; the same for nodes times nodes. The work grows faster than these.
const LARGEST: usize = 200;
/// After this time, the assessment is reported as incomplete.
const BUDGET: Duration = Duration::from_secs(10);

/// The assessment, or why there is none.
pub type Assessment = Result<Report, String>;

/// A CIB that has only these nodes.
pub fn empty_cib(nodes: &[&str]) -> Element {
    let mut configuration = empty_configuration();
    for (id, name) in (1u32..).zip(nodes) {
        let entry = Element::new("node").with("id", id.to_string()).with("uname", *name);
        configuration.child_or_insert("nodes").push(entry);
    }
    let cib = Element::new("cib").with("validate-with", "pacemaker-3.9");
    let cib = ["admin_epoch", "epoch", "num_updates"].iter().fold(cib, |cib, it| cib.with(it, "0"));
    cib.with_child(configuration).with_child(Element::new("status"))
}

fn check_size(primitives: usize, nodes: usize, command: &str) -> Result<(), String> {
    match primitives.max(nodes) * nodes > LARGEST {
        true => Err(format!("the cluster is too large for a quick assessment; {command}")),
        false => Ok(()),
    }
}

fn assess(cib: &Element, settings: &Settings) -> Assessment {
    let end = Instant::now() + BUDGET;
    let baseline = Baseline::new(cib, settings).map_err(|error| error.to_string())?;
    let report = crm_assess::assess(&baseline, &Scope::default(), &|_, _| Instant::now() < end);
    report.map_err(|error| error.to_string())
}

/// That of the running cluster.
pub fn of_cluster(session: &mut Session) -> Assessment {
    let cib = Snapshot::new(session.access.cib().map_err(|error| error.to_string())?);
    let nodes = crm_core::model::status::node_states(&cib).count();
    check_size(crm_client::import::primitives(&cib), nodes, "run 'crm assess'")?;
    let predictor = Predictor::new(session.access.as_mut(), &cib).map_err(|it| it.to_string())?;
    let (cib, settings) = predictor.baseline_input().map_err(|error| error.to_string())?;
    let mut report = assess(&cib, &settings)?;
    predictor.filter_report(&mut report);
    Ok(report)
}

/// That of the cluster which a translation of so many files describes.
pub fn of_translation(import: &Import, files: usize) -> Assessment {
    let (mut cluster, mut config) = (import.cluster.clone(), import.config.clone());
    // A file of these systems describes one host.
    let is_one_host = files == 1
        && matches!(import.system, System::Keepalived | System::Ldirectord | System::Ipvsadm);
    if is_one_host {
        config.statements.retain(|it| !matches!(it, Statement::Hosts { .. }));
        if let [own] = &cluster.nodes[..] {
            let name = if own.name == "peer" { "peer2" } else { "peer" }.to_owned();
            cluster.nodes.push(Node { addresses: vec![name.clone()], name, votes: 1 });
        }
    }
    let later = "run 'crm assess' after --apply";
    check_size(config.primitives().count(), cluster.nodes.len(), later)?;
    let names: Vec<_> = cluster.nodes.iter().map(|node| &*node.name).collect();
    let mut cib = empty_cib(&names);
    let mut draft = Draft::new(Configuration::new(&cib));
    let mut editing = Editing {
        draft: &mut draft,
        agents: &mut Installed::new(&[]),
        hidden: &[],
        checks: Checks::Never,
        force: true,
        is_live: false,
        messages: Vec::new(),
    };
    let loaded = editing.load_text("the translation", config.render(), Method::Update);
    loaded.map_err(|_| "the configuration cannot be loaded; 'crm configure load' shows why")?;
    *cib.child_or_insert("configuration") = draft.now.root().clone();
    let conf = ClusterConf::parse("cluster.conf", &cluster.render()).ok();
    let mut report = assess(&cib, &Settings { conf, ..local_settings(&cib) })?;
    if is_one_host {
        report.assumptions.push("The other hosts have the same file.".into());
    }
    Ok(report)
}
