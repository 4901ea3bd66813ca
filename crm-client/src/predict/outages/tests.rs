//! A cluster with fencing: the group `web` of `ip` and `app` runs on n1, with the promoted instance of `dbs`.

use crm_api::proto::StateReply;
use crm_core::cib::{parse, restart};
use crm_core::model::status::Standing;
use crm_core::scalar::step::Step;

use super::*;
use crate::access::FileAccess;
use crate::predict::Snapshot;
use crate::problems::Daemon;
use crate::resources::moves::constraint;
use crate::service::Observed;

struct Scene {
    cib: Element,
    obstacles: Vec<Obstacle>,
    troubles: Vec<Trouble>,
}

impl Scene {
    fn new(size: u32) -> Scene {
        let [db, ip, app] = ["db", "ip", "app"]
            .map(|id| format!("<primitive id='{id}' class='ocf' provider='x' type='y'/>"));
        let nodes: String = (1..=size).map(|n| format!("<node id='{n}' uname='n{n}'/>")).collect();
        let cib = parse(&format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='1' dc-uuid='1'><configuration><crm_config/>\
             <nodes>{nodes}</nodes><resources><primitive id='power' class='stonith' type='fence_x'/>\
             <clone id='dbs'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/></meta_attributes>\
             {db}</clone><group id='web'>{ip}{app}</group></resources><constraints>\
             <rsc_colocation id='c' rsc='web' with-rsc='dbs' with-rsc-role='Promoted' score='INFINITY'/>\
             <rsc_location id='home' rsc='dbs' role='Promoted' node='n1' score='100'/></constraints></configuration><status/></cib>"
        ))
        .unwrap();

        let nodes_up = (1..=size).map(|n| format!("n{n}")).collect();
        let question = Question { nodes_up, ..Question::default() };
        let recorded = scheduler::Recorded::of(&cib);
        let cib =
            crm_assess::predict(&cib, &recorded, &Settings::default(), &question).unwrap().cib;
        Scene { cib, obstacles: Vec::new(), troubles: Vec::new() }
    }

    fn attribute(mut self, node: &str, name: &str, value: &str) -> Scene {
        StatusMut::new(&mut self.cib).set_transient(node, name, Some(value));
        self
    }

    fn unready(mut self, node: &str, resource: &str) -> Scene {
        self.obstacles.push(Obstacle {
            resource: resource.into(),
            node: node.into(),
            reason: format!("{node} is not ready for {resource}"),
            remedy: Step::manual("repair it"),
            is_conclusive: false,
        });
        self
    }

    fn rejecting(mut self, node: &str, resource: &str) -> Scene {
        self = self.unready(node, resource);
        self.obstacles.last_mut().unwrap().is_conclusive = true;
        self
    }

    fn cost(&self, work: Work<'_>) -> Cost {
        let snapshot = Snapshot::new(self.cib.clone());
        let mut access = FileAccess::in_memory(self.cib.clone());
        let mut predictor = Predictor::new(&mut access, &snapshot).unwrap();

        let mut state = StateReply::default();
        self.troubles.iter().for_each(|trouble| state.add_trouble(trouble));
        predictor.daemon =
            Some(Daemon { reply: Ok(state), conf: String::new(), observed: Observed::default() });
        predictor.settings = Settings { obstacles: self.obstacles.clone(), ..Settings::default() };
        predictor.cost(work).unwrap()
    }

    fn standby(&self, node: &str) -> Cost {
        self.cost(Work::Drain { nodes: &[node.into()], ends_quorum: false })
    }

    fn disabled(&self, resource: &str) -> Element {
        let mut cib = self.cib.clone();
        restart::request(cib.child_or_insert("configuration").find_id_mut(resource).unwrap());
        cib
    }

    fn stop(&self, resource: &str) -> Cost {
        self.cost(Work::Stop(&self.disabled(resource), &[resource.into()]))
    }

    fn restart(&self, resource: &str) -> Cost {
        self.cost(Work::Restart(&self.disabled(resource)))
    }

    fn ban(&self, resource: &str, node: &str) -> Cost {
        let mut cib = self.cib.clone();
        let constraints = cib.at_mut(&["configuration", "constraints"]).unwrap();
        constraints.push(constraint(resource, node, true, "Started", None));
        self.cost(Work::Change(&cib))
    }
}

fn down(cost: &Cost) -> Vec<&str> {
    let services = cost.outages.iter().flat_map(|outage| &outage.services);
    services.map(String::as_str).collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn routine_work_on_a_healthy_cluster_costs_nothing() {
    let pair = Scene::new(2);
    let costs = [
        pair.standby("n1"),
        pair.standby("n2"),
        pair.ban("web", "n1"),
        pair.ban("dbs", "n1"),
        pair.stop("web"),
        pair.stop("ip"),
        pair.restart("web"),
        pair.restart("dbs"),
    ];

    for (number, cost) in costs.into_iter().enumerate() {
        assert_eq!(cost, Cost::default(), "work {number}");
    }
}

#[test]
fn a_replica_without_a_score_may_still_get_one() {
    let mut pair = Scene::new(2);
    StatusMut::new(&mut pair.cib).set_transient("n2", "master-db", None);

    let cost = pair.standby("n1");
    assert_eq!(down(&cost), ["dbs", "web"]);
    assert!(cost.outages.iter().all(|outage| outage.basis == Basis::MissingScore), "{cost:?}");
}

#[test]
fn a_replica_that_cannot_be_promoted_takes_nothing_over() {
    let pair = Scene::new(2).attribute("n2", "master-db", "-INFINITY");

    let cost = pair.standby("n1");
    assert_eq!(down(&cost), ["dbs", "web"]);
    assert!(
        cost.outages.iter().all(|outage| outage.basis == Basis::Failure && outage.lacks_promotion)
    );
    assert!(cost.outages[0].to_string().contains("db cannot be promoted on n2"), "{cost:?}");

    assert_eq!(pair.standby("n2"), Cost::default());
}

#[test]
fn a_failed_check_counts_only_where_the_service_has_to_start() {
    let pair = Scene::new(2).unready("n2", "app");

    let cost = pair.standby("n1");
    assert_eq!(cost.outages[0].to_string(), "web would stay down: n2 is not ready for app");
    assert_eq!(cost.outages[0].basis, Basis::Check);

    assert_eq!(pair.standby("n2"), Cost::default());
    assert_eq!(pair.restart("web"), Cost::default());
    assert_eq!(Scene::new(3).unready("n2", "app").standby("n1"), Cost::default());
}

#[test]
fn a_restart_needs_a_node_that_accepts_the_configuration() {
    let pair = Scene::new(2).unready("n1", "db").unready("n2", "db");

    assert_eq!(down(&pair.restart("dbs")), ["dbs", "web"]);
    assert_eq!(pair.restart("web"), Cost::default());
}

#[test]
fn an_outage_is_asked_for_only_if_no_repair_would_prevent_it() {
    let basis = |scene: Scene| scene.standby("n1").outages[0].basis;

    assert_eq!(basis(Scene::new(2).attribute("n2", "standby", "on")), Basis::Configuration);
    assert_eq!(basis(Scene::new(2).rejecting("n2", "app")), Basis::ConclusiveCheck);
    assert_eq!(basis(Scene::new(3).rejecting("n2", "app").unready("n3", "app")), Basis::Check);
}

#[test]
fn a_start_that_would_fail_is_named_although_another_node_could_take_over() {
    assert!(Scene::new(2).rejecting("n1", "db").restart("dbs").failed_start.is_some());
    assert_eq!(Scene::new(2).rejecting("n2", "app").restart("web"), Cost::default());

    let pair = Scene::new(2).rejecting("n2", "app");
    let primitives = BTreeSet::from(["app".to_string()]);
    let cost = pair.cost(Work::Move { changed: &pair.cib, primitives: &primitives, node: "n2" });
    assert_eq!(cost.failed_start.unwrap().reasons, ["n2 is not ready for app"]);
}

#[test]
fn a_stop_is_blamed_only_for_other_services() {
    assert_eq!(down(&Scene::new(2).stop("dbs")), ["web"]);
}

#[test]
fn a_service_that_goes_down_anyway_is_not_blamed_on_the_work() {
    let mut pair = Scene::new(2).attribute("n2", "standby", "on");
    assert_eq!(down(&pair.standby("n1")), ["dbs", "web"]);

    pair.cib = pair.disabled("web");
    assert_eq!(down(&pair.standby("n1")), ["dbs"]);
}

#[test]
fn a_shutdown_that_ends_the_quorum_stops_the_other_nodes_too() {
    let cost = Scene::new(2).cost(Work::Drain { nodes: &["n2".into()], ends_quorum: true });

    assert_eq!(down(&cost), ["dbs", "web"]);
}

#[test]
fn a_majority_whose_fencing_fails_cannot_take_a_stop_back() {
    let mut cluster = Scene::new(3);
    StatusMut::new(&mut cluster.cib).set_standing_of("n3", Standing::Lost);
    assert_eq!(cluster.stop("web"), Cost::default());

    let trouble = Trouble::CannotBeFenced { node: "n3".into(), error: "no route".into() };
    cluster.troubles.push(trouble.clone());
    assert_eq!(cluster.stop("web").irreversible, Some(trouble.to_string()));
    assert_eq!(cluster.standby("n1").irreversible, Some(trouble.to_string()));
    assert_eq!(cluster.standby("n2"), Cost::default());
}
