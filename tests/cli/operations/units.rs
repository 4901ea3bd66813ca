//! What the health check makes of the systemd units that the nodes report.

use crm_api::proto::FileCopy;
use crm_api::unit_query::{Unit, Units};
use crm_client::problems::{Assessment, Code, survey_members};
use crm_core::cib::Version;

use super::cluster::Found::{Started, Stopped};
use super::cluster::{Layout, Node, Running, pairs};

fn quick() -> Unit {
    let (start_timeout_ms, stop_timeout_ms) = (Some(20_000), Some(5_000));
    Unit { id: "mariadb.service".into(), start_timeout_ms, stop_timeout_ms, ..Unit::default() }
}

fn enabled() -> Unit {
    Unit { enabled: true, ..quick() }
}

fn everywhere(unit: Unit) -> [Unit; 3] {
    [unit.clone(), unit.clone(), unit]
}

/// A cluster with a stopped resource `db`, whose unit has these settings on n1, n2 and n3.
fn cluster(inside: &str, units: [Unit; 3], change: impl FnOnce(&mut Layout)) -> Running {
    let mut layout = Layout::web();
    let stopped = pairs("meta_attributes", "db", &[("target-role", "Stopped")]);
    layout.resources +=
        &format!("<primitive id='db' class='systemd' type='mariadb'>{stopped}{inside}</primitive>");
    change(&mut layout);
    let reply = |(number, unit): (u8, Unit)| FileCopy {
        node: format!("n{number}"),
        content: serde_json::to_vec(&Units::from([("mariadb.service".into(), unit)]))
            .unwrap()
            .into(),
        ..FileCopy::default()
    };
    Running { replies: (1..).zip(units).map(reply).collect(), ..layout.cluster() }
}

/// The code and the help of each problem of `db`.
fn advice(cluster: &Running) -> Vec<String> {
    let problems = cluster.run("cluster health --json").json()["problems"].clone();
    let own = problems.as_array().unwrap().iter().filter(|problem| problem["subject"] == "db");
    own.map(|p| format!("{}: {}", p["code"].as_str().unwrap(), p["help"].as_str().unwrap()))
        .collect()
}

#[test]
fn an_enabled_unit_is_a_warning_with_its_node() {
    assert_eq!(cluster("", everywhere(quick()), |_| ()).run("cluster health").status, 0);
    let enabled = cluster("", [quick(), enabled(), quick()], |_| ());
    assert_eq!(advice(&enabled), ["unit-enabled: run 'systemctl disable mariadb.service' on n2"]);
    assert_eq!(enabled.run("cluster health --fail-on warning").status, 1);
}

#[test]
fn a_unit_that_the_cluster_has_started_since_the_assessment_is_no_stray() {
    let active = Unit { active: true, ..quick() };
    let mut running = cluster("", [active, quick(), quick()], |_| ());
    let assessment = Assessment::new(&running.cib, None, 0);
    let strays = |running: &mut Running| {
        survey_members(&assessment, running)
            .map(|found| found.iter().filter(|problem| problem.code == Code::UnitEnabled).count())
    };
    assert_eq!(strays(&mut running), Some(1));

    Version::of(&running.cib).next_epoch().write(&mut running.cib);
    assert_eq!(strays(&mut running), None);
}

#[test]
fn an_instance_is_disabled_with_the_unit_that_starts_it() {
    let mut running = cluster("", everywhere(quick()), |layout| {
        layout.resources = layout.resources.replace("type='mariadb'", "type='db@main'");
    });
    let instance =
        Unit { id: "db@main.service".into(), started_by: vec!["db.service".into()], ..enabled() };
    let units = Units::from([("db@main.service".into(), instance)]);
    running.replies[1].content = serde_json::to_vec(&units).unwrap().into();

    let help = "unit-enabled: run 'systemctl disable db.service db@main.service' on n2";
    assert_eq!(advice(&running), [help]);
}

#[test]
fn an_alias_is_replaced_before_its_unit_is_disabled() {
    let aliased = Unit { id: "galera.service".into(), ..enabled() };
    let advice = advice(&cluster("", [quick(), aliased, quick()], |_| ()));
    assert!(advice[0].contains("first change db to systemd:galera"), "{advice:?}");
}

#[test]
fn a_unit_that_the_cluster_leaves_alone_may_be_enabled() {
    let watched = pairs("meta_attributes", "own", &[("is-managed", "false")]);
    assert_eq!(advice(&cluster(&watched, everywhere(enabled()), |_| ())), [""; 0]);
    for (node, score, discovery) in [("n2", "-INFINITY", "never"), ("n1", "1", "exclusive")] {
        let apart = cluster("", [quick(), enabled(), quick()], |layout| {
            layout.constraints = format!(
                "<rsc_location id='l' rsc='db' node='{node}' score='{score}' resource-discovery='{discovery}'/>"
            );
        });
        assert_eq!(advice(&apart), [""; 0], "{discovery}");
    }
}

#[test]
fn a_longer_timeout_of_the_unit_is_a_notice_for_the_node_with_the_longest() {
    let stop = |ms| Unit { stop_timeout_ms: ms, ..quick() };
    let units = [stop(Some(90_000)), stop(None), stop(Some(900_000))];
    let slow = cluster("", units.clone(), |_| ());
    let help = "unit-timeout: run 'crm configure default-timeouts db' on n3; or lower the timeout of the unit";
    assert_eq!(advice(&slow), [help]);
    let said = slow.run("cluster health --fail-on warning");
    let text = "mariadb.service may take 900 s to stop on n3, but db allows 20 s";
    assert!(said.status == 0 && said.text.contains(text), "{said:?}");
    let patient = "<operations><op id='o' name='stop' interval='0' timeout='15min'/></operations>";
    assert_eq!(advice(&cluster(patient, units, |_| ())), [""; 0]);
}

#[test]
fn a_longer_start_timeout_is_mentioned_and_is_no_problem() {
    let slow = Unit { start_timeout_ms: Some(90_000), ..quick() };
    let said = cluster("", everywhere(slow), |_| ()).run("cluster health");
    let note = "mariadb.service may take 90 s to start on n1, but db allows 20 s";
    assert!(said.status == 0 && said.text.contains(note), "{said:?}");
}

#[test]
fn another_member_that_does_not_start_at_boot_is_mentioned() {
    let health = |daemon: Unit| {
        let mut running = cluster("", everywhere(quick()), |_| ());
        let daemon = Unit { active: true, ..daemon };
        let units =
            Units::from([("mariadb.service".into(), quick()), ("crm.service".into(), daemon)]);
        running.replies[1].content = serde_json::to_vec(&units).unwrap().into();
        running.run("cluster health")
    };
    let note = "the cluster does not start at boot on n2";

    let said = health(Unit::default());
    assert!(said.status == 0 && said.text.contains(note), "{said:?}");

    let timed = Unit { started_by: vec!["crm.timer".into()], ..Unit::default() };
    for daemon in [enabled(), timed] {
        assert!(!health(daemon).text.contains(note));
    }
}

#[test]
fn an_offline_node_is_not_asked() {
    let partial =
        cluster("", [quick(), quick(), enabled()], |layout| layout.nodes[2] = Node::Offline);
    assert_eq!(advice(&partial), [""; 0]);
}

#[test]
fn a_unit_that_another_starts_or_that_refuses_jobs_is_a_warning() {
    let pulled = Unit { started_by: vec!["mariadb.socket".into()], ..quick() };
    let odd = cluster("", [quick(), pulled, Unit { refuses_jobs: true, ..quick() }], |_| ());
    let mut found = advice(&odd);
    found.sort();
    assert!(
        found[0].starts_with("unit-conflict: run 'systemctl unmask mariadb.service' on n3"),
        "{found:?}"
    );
    assert!(
        found[1].starts_with("unit-enabled: run 'systemctl disable --now mariadb.socket' on n2"),
        "{found:?}"
    );
}

#[test]
fn a_unit_that_is_active_where_the_cluster_does_not_run_it_is_a_warning() {
    let active = || Unit { active: true, ..quick() };
    let stop = |node| format!("unit-enabled: run 'systemctl stop mariadb.service' on {node}");
    assert_eq!(advice(&cluster("", [quick(), active(), quick()], |_| ())), [stop("n2")]);
    let running = cluster("", [active(), quick(), active()], |layout| {
        layout.found.push(("db".into(), vec![Started, Stopped, Stopped]));
    });
    assert!(advice(&running).contains(&stop("n3")) && !advice(&running).contains(&stop("n1")));
    let held = pairs("meta_attributes", "own", &[("maintenance", "true")]);
    let by_hand = cluster(&held, [quick(), active(), quick()], |_| ());
    assert!(!advice(&by_hand).contains(&stop("n2")));
}

#[test]
fn two_resources_of_one_unit_are_a_warning() {
    let twice = cluster("", everywhere(quick()), |layout| {
        layout.resources.insert_str(0, "<primitive id='old' class='systemd' type='mariadb'/>");
    });
    assert_eq!(advice(&twice), ["unit-conflict: put both in maintenance mode, then delete db"]);
}

/// The same cluster, in which `db` is started by the agent `mysql`.
fn with_agent(parameters: &[(&str, &str)], units: [Unit; 3]) -> Running {
    cluster(&pairs("instance_attributes", "own", parameters), units, |layout| {
        let agent = "class='ocf' provider='crm' type='mysql'";
        layout.resources = layout.resources.replace("class='systemd' type='mariadb'", agent);
    })
}

#[test]
fn the_distributions_database_unit_competes_with_the_agent() {
    let units = || [quick(), enabled(), Unit { active: true, ..quick() }];
    let disable =
        |node| format!("unit-enabled: run 'systemctl disable --now mariadb.service' on {node}");
    let own = [("datadir", "/srv/db"), ("pid", "/run/db/pid"), ("socket", "/run/db/socket")];
    let shared = [own[0], own[1], ("socket", "/var/run/mysqld/mysqld.sock")];
    for parameters in [&own[..1], &shared] {
        let mut found = advice(&with_agent(parameters, units()));
        found.sort();
        assert_eq!(found, ["n2", "n3"].map(disable));
    }
    assert_eq!(advice(&with_agent(&own, units())), [""; 0]);
}

#[test]
fn the_distributions_drbd_unit_competes_with_the_agent() {
    let mut running = cluster("", everywhere(quick()), |layout| {
        let agent = "class='ocf' provider='crm' type='drbd'";
        layout.resources = layout.resources.replace("class='systemd' type='mariadb'", agent);
    });
    let units = Units::from([("drbd.service".into(), enabled())]);
    running.replies[1].content = serde_json::to_vec(&units).unwrap().into();

    assert_eq!(advice(&running), ["unit-enabled: run 'systemctl disable drbd.service' on n2"]);
}
