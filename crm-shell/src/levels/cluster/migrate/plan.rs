//! Decides from the facts what the import does, and what it reports.

use crm_client::describe::node_list;
use crm_core::cib::{self, Element};
use crm_core::model::properties::written;
use crm_language::configuration::Configuration;
use crm_language::legacy;
use crm_messaging::config::Severity;

use super::conf::COROSYNC_TOKEN;
use super::facts::{Facts, Machine, Partition, Sbd, stops_failing_over};
use super::findings::{DAEMONS, Level, Plan, Step, list};
use super::pacemaker::is_in_maintenance;
use crate::session::Failure;

const MAINTENANCE: &str = "crm_attribute --name maintenance-mode --update true";

impl Plan {
    /// The check (`is_check`) comes before maintenance mode and the installation of the package, and expects neither.
    pub(super) fn new(facts: &Facts, is_check: bool) -> Plan {
        let mut plan = Plan::default();
        if facts.is_imported && facts.daemon_runs {
            plan.add(Level::Difference, "none: this node has been imported, and its daemon runs");
            return plan;
        }
        for conflict in &facts.conflicts {
            plan.add(Level::Obstacle, &conflict.text).help.clone_from(&conflict.help);
        }
        plan.examine_processes(facts, is_check);
        plan.examine_conf(facts);
        match &facts.document {
            Ok(document) => plan.examine_document(facts, document),
            // The import reports that itself, on the node that needs the document.
            Err(Failure::Message(why)) if is_check => plan
                .add(Level::Warning, format!("the configuration cannot be examined: {}", why.text))
                .help("run the check as root, on a node of the Pacemaker cluster"),
            Err(_) => {}
        }
        facts.agents.iter().for_each(|agent| agent.examine(is_check, &mut plan));
        facts.witness.iter().for_each(|witness| witness.examine(&mut plan));
        if let Some(machine) = &facts.machine {
            plan.examine_machine(facts, machine);
        }
        // Whatever can fail without harm has come first.
        plan.steps.push(Step::Stop(&DAEMONS[..if facts.keeps_corosync { 1 } else { 2 }]));
        if let Some(units) = facts.machine.as_ref().and_then(|machine| machine.units.as_ref()) {
            units.examine(facts.keeps_corosync, is_check, &mut plan);
        }
        if !facts.is_imported {
            plan.steps.push(Step::WriteClusterConf);
        }
        plan
    }

    fn examine_processes(&mut self, facts: &Facts, is_check: bool) {
        let replaced = DAEMONS.iter().take(if facts.keeps_corosync { 1 } else { 2 });
        let running: Vec<&str> =
            replaced.map(|it| it.process).filter(|it| facts.runs(it)).collect();
        if !running.is_empty() && !facts.document.as_ref().is_ok_and(is_in_maintenance) {
            let level = if is_check { Level::Note } else { Level::Obstacle };
            self.add(level, format!("{} runs here and manages the services", running.join(" with "))).help(format!(
                "'{MAINTENANCE}' keeps the services running while the cluster manager is replaced; or stop that \
                 cluster on all nodes first"
            ));
        }
        if facts.keeps_corosync && !facts.runs("corosync") {
            self.add(Level::Obstacle, "Corosync is not running here")
                .help("start it with 'systemctl start corosync', or import without --keep-corosync to replace it too");
        }
        if facts.keeps_corosync && facts.runs("sbd") {
            self.add(Level::Obstacle, "sbd runs here; it holds the watchdog and needs Pacemaker")
                .help("run 'systemctl disable sbd' and restart Corosync on this node first; the daemon has its own SBD");
        }
        if !facts.keeps_corosync && facts.runs("dlm_controld") && facts.runs("corosync") {
            self.add(
                Level::Obstacle,
                "dlm_controld runs here, and its lockspaces do not survive a stop of Corosync",
            )
            .help(
                "import with --keep-corosync, or stop DLM and the file systems that use it first",
            );
        }
    }

    fn examine_conf(&mut self, facts: &Facts) {
        if !facts.is_imported {
            for (severity, remark) in facts.conf.remarks() {
                let level =
                    if severity == Severity::Note { Level::Difference } else { Level::Warning };
                self.add(level, remark.trim_start_matches("warning: "));
            }
        }
        if facts.adds_token && !facts.is_imported {
            let token = COROSYNC_TOKEN.as_millis();
            self.add(Level::Note, format!("cluster.conf gets 'token: {token}', so that a silent node is tolerated as long as under Corosync"))
                .help("for faster detection, replace it with 'profile: default' on all nodes");
        }
    }

    fn examine_document(&mut self, facts: &Facts, document: &Element) {
        for (name, value) in written::pairs(document) {
            if let Some(today) = legacy::today(name, value) {
                self.add(Level::Note, format!("property {name} is left out: {today}"));
            }
        }
        let configuration = Configuration::new(document);
        if !facts.keeps_corosync && stops_failing_over(&facts.conf, document) {
            let level =
                if facts.partition == Some(Partition::Wait) { Level::Note } else { Level::Warning };
            self.add(level, "automatic failover ends: without fencing, one of two nodes takes over only after 'crm node clearstate NODE'")
                .help(
                    "add a fence device or a witness; or give '--partition serve', which sets no-quorum-policy=ignore, so \
                     that both nodes run everything in a network partition, as under Pacemaker; '--partition wait' \
                     accepts the change",
                );
        } else if !configuration.properties().is_fencing_enabled() {
            match facts.keeps_corosync {
                true => self.add(
                    Level::Warning,
                    "stonith-enabled is false: on Corosync no resource is managed until fencing is configured",
                ),
                false if configuration.properties().ignores_quorum() => self.add(
                    Level::Difference,
                    "stonith-enabled is false: changes on both sides of a partition are merged, and a conflict is a problem",
                ),
                false => self.add(
                    Level::Difference,
                    "stonith-enabled is false: the resources of a lost node are recovered only after its lease has \
                     expired",
                ),
            };
        }
        self.add(
            Level::Difference,
            "fail counts, operation history and transient node attributes start empty",
        )
        .help("a standby until reboot ends too; make it permanent if the node is to stay empty");
        let nodes = document.child("configuration").map(cib::remote::nodes).unwrap_or_default();
        if nodes.is_empty() {
            return;
        }
        let names = node_list(nodes.iter().map(|node| &*node.name), ", ");
        self.add(Level::Note, format!(
            "the remote and guest nodes ({names}) need no change. They are shown as offline until 'crm maintenance \
             off' reconnects them; their services keep running"
        ));
        self.add(Level::Difference, "a silent remote node is fenced after 6 s, where Pacemaker usually waits for 30 s")
            .help("if hosts or guests can stall, raise remote-failure-timeout before you end maintenance mode");
        if let Some(problem) = facts.machine.as_ref().and_then(|it| it.remote_problem.as_ref()) {
            self.add(
                Level::Warning,
                format!("this node cannot connect to remote nodes: {problem}"),
            );
        }
    }

    fn examine_machine(&mut self, facts: &Facts, machine: &Machine) {
        match &machine.environment {
            Ok(files) => files.examine(self),
            Err(why) => _ = self.add(Level::Obstacle, why),
        }
        match &machine.sbd {
            Ok(sbd) => self.examine_sbd(sbd, facts.runs("sbd")),
            Err(why) => _ = self.add(Level::Obstacle, why),
        }
        if machine.has_remote_key {
            self.steps.push(Step::KeepRemoteKey);
        }
        if let Some(crmsh) = &machine.crmsh {
            self.add(Level::Note, format!("the command 'crm' is crmsh here ({})", crmsh.display()))
                .help("the crm package takes its place; without the package, remove crmsh or call this program by its path");
        }
    }

    fn examine_sbd(&mut self, Sbd { settings, file, saved }: &Sbd, is_running: bool) {
        if let Some(saved) = saved {
            self.steps.push(Step::Restore { saved: saved.clone(), file: file.clone() });
        }
        for problem in &settings.problems {
            self.add(Level::Warning, format!("{}: {problem}", file.display()));
        }
        if !settings.devices.is_empty() {
            let disks = list(settings.devices.iter().map(|disk| disk.display()));
            self.add(
                Level::Note,
                format!(
                    "the cluster daemon does the work of sbd, with {disks} from {}",
                    file.display()
                ),
            );
        } else if is_running && settings.watchdog.is_some() {
            self.add(
                Level::Warning,
                "sbd runs without a disk: it resets this node if quorum is lost while the other nodes migrate",
            )
            .help(
                "set stonith-watchdog-timeout=0, run 'systemctl disable sbd' and restart Corosync on one node after \
                 the other; set the property again after the import",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crm_lrm::calls::settings::Variables;
    use crm_messaging::config::ClusterConf;

    use super::super::environment;
    use super::*;

    fn facts(running: &[&'static str], configuration: &str) -> Facts {
        let conf = "totem {\ncluster_name: t\n}\nnodelist {\nnode {\nnodeid: 1\nname: n1\nring0_addr: 192.0.2.1\n}\n}";
        let cib = format!("<cib><configuration>{configuration}</configuration></cib>");
        let sbd = Sbd {
            settings: crm_sbd::Settings::new(&Variables::new()),
            file: "/sbd".into(),
            saved: None,
        };
        Facts {
            keeps_corosync: false,
            partition: None,
            adds_token: false,
            conf: ClusterConf::parse("corosync.conf", conf).unwrap(),
            document: Ok(cib::parse(&cib).unwrap()),
            is_imported: false,
            daemon_runs: false,
            conflicts: Vec::new(),
            running: running.to_vec(),
            agents: Vec::new(),
            witness: None,
            machine: Some(Machine {
                units: None,
                environment: Ok(environment::Files::default()),
                sbd: Ok(sbd),
                remote_problem: Some("no key".into()),
                has_remote_key: true,
                crmsh: None,
            }),
        }
    }

    fn reports(facts: &Facts, level: Level, text: &str) -> bool {
        Plan::new(facts, true).at(level).any(|finding| finding.text.contains(text))
    }

    #[test]
    fn only_the_import_requires_maintenance_mode_and_both_have_the_same_steps() {
        let facts = facts(&["pacemakerd", "corosync"], "");
        let (check, import) = (Plan::new(&facts, true), Plan::new(&facts, false));
        assert!(!check.has(Level::Obstacle) && import.has(Level::Obstacle));
        assert_eq!(
            check.steps,
            [Step::KeepRemoteKey, Step::Stop(&DAEMONS), Step::WriteClusterConf]
        );
        assert_eq!(check.steps, import.steps);
    }

    #[test]
    fn dlm_needs_corosync_to_stay_and_sbd_needs_it_to_stop() {
        let mut facts = facts(&["corosync", "dlm_controld", "sbd"], "");
        assert!(
            reports(&facts, Level::Obstacle, "dlm_controld")
                && !reports(&facts, Level::Obstacle, "sbd")
        );
        assert!(reports(&facts, Level::Warning, "sbd runs without a disk"));
        facts.keeps_corosync = true;
        assert!(
            !reports(&facts, Level::Obstacle, "dlm_controld")
                && reports(&facts, Level::Obstacle, "sbd")
        );
    }

    #[test]
    fn two_nodes_without_fencing_are_warned_that_failover_ends() {
        let node = |id| format!("node {{\nnodeid: {id}\nring0_addr: 192.0.2.{id}\n}}\n");
        let conf = format!("quorum {{\ntwo_node: 1\n}}\nnodelist {{\n{}{}}}", node(1), node(2));
        let warns = |fencing: &str, policy: &str, partition| {
            let set = format!(
                "<crm_config><cluster_property_set id='s'><nvpair id='f' name='stonith-enabled' value='{fencing}'/>\
                 <nvpair id='p' name='no-quorum-policy' value='{policy}'/></cluster_property_set></crm_config>"
            );
            let conf = ClusterConf::parse("corosync.conf", &conf).unwrap();
            reports(
                &Facts { conf, partition, ..facts(&[], &set) },
                Level::Warning,
                "automatic failover ends",
            )
        };
        assert!(warns("false", "stop", None));
        assert!(!warns("true", "stop", None) && !warns("false", "ignore", None));
        assert!(!warns("false", "stop", Some(Partition::Wait)));
    }

    #[test]
    fn credentials_matter_only_with_remote_nodes() {
        let remote = "<resources><primitive id='r' class='ocf' provider='pacemaker' type='remote'/></resources>";
        assert!(reports(&facts(&[], remote), Level::Warning, "no key"));
        assert!(!reports(&facts(&[], ""), Level::Warning, "no key"));
    }

    #[test]
    fn a_repeated_import_beside_the_daemon_changes_nothing() {
        let facts = Facts { is_imported: true, daemon_runs: true, ..facts(&[], "") };
        assert_eq!(Plan::new(&facts, false).steps, []);
    }
}
