use crm_scalar::gtid::{Position, Surplus};

use super::defects::CANNOT_CONNECT;
use super::facts::OUT_OF_ORDER;
use super::history::VALID_SECONDS;
use super::*;
use crate::mysql::database::Replica;
use crate::mysql::defect::Defect;
use crate::mysql::disclosure;
use crate::mysql::primary::Primary;
use crate::mysql::sessions::{Blockage, Lock};

fn at(text: &str) -> Position {
    Position::read(text).unwrap()
}

/// The replica n2 of the primary n1, checked every 10 s.
struct Scene(Facts, History);

impl Scene {
    fn new(primary: &str) -> Self {
        let replica = Replica {
            source: "n1".into(),
            receiver_started: true,
            connected: true,
            applying: true,
            lag: Some(0),
            ..Replica::default()
        };
        let facts = Facts {
            node: "n2".into(),
            property: "db-primary".into(),
            replica: Some(replica),
            primary: Primary::read(primary),
            max_lag: 30,
            ..Facts::default()
        };
        Self(facts, History::default())
    }

    fn in_sync() -> Self {
        let mut scene = Self::new("n1 async a");
        assert_eq!(scene.check("a:1-5", Some("a:1-5")), Verdict::default());
        scene
    }

    fn replica(&mut self) -> &mut Replica {
        self.0.replica.as_mut().unwrap()
    }

    /// A monitor that finds these positions; `None` if n1 is offline.
    fn check(&mut self, own: &str, published: Option<&str>) -> Verdict {
        self.0.now += 10;
        self.0.executed = at(own);
        self.replica().offset = own.into();
        self.0.others = published.map(|text| ("n1".to_owned(), at(text))).into_iter().collect();
        self.1.observe(&self.0);
        assert_eq!(History::read(&self.1.to_string()), self.1);
        self.0.verdict(&self.1, Stage::Routine)
    }
}

#[test]
fn a_replica_in_sync_survives_the_primary() {
    let mut scene = Scene::in_sync();
    assert_eq!(scene.check("a:1-8", Some("a:1-9")), Verdict::default());
    scene.replica().connected = false;
    for _ in 0..10 {
        let verdict = scene.check("a:1-9", None);
        assert_eq!((verdict.obstacle, verdict.is_outdated), (None, false));
        assert!(verdict.problem.unwrap().to_string().contains("not connected"));
    }
}

#[test]
fn a_name_that_does_not_resolve_needs_a_repair() {
    let mut scene = Scene::in_sync();
    (scene.replica().connected, scene.replica().receiver_errno) = (false, 2005);

    let problem = scene.check("a:1-5", Some("a:1-5")).problem.unwrap();
    assert!(problem.advice.to_string().starts_with("make the name n1 resolve on n2"), "{problem}");
}

#[test]
fn a_replica_that_never_connected_is_not_promoted() {
    let mut scene = Scene::new("n1 async a");
    scene.replica().connected = false;
    assert!(scene.check("", Some("")).obstacle.is_some());
    let problem = scene.check("", None).problem.unwrap();
    assert!(
        problem
            .advice
            .to_string()
            .ends_with("'crm_attribute -n db-primary -v n2' accepts the loss"),
        "{problem}"
    );
    scene.0.primary = Primary::read("n2");
    assert_eq!(scene.check("", Some("a:1-5")), Verdict::default());
}

#[test]
fn missed_transactions_are_remembered_after_the_primary_is_lost() {
    for connected in [false, true] {
        let mut scene = Scene::in_sync();
        scene.replica().connected = connected;
        scene.check("a:1-5", Some("a:1-9"));
        assert!(scene.check("a:1-5", Some("a:1-9")).problem.is_some());
        assert!(scene.check("a:1-5", None).obstacle.is_some(), "connected: {connected}");
        scene.replica().connected = true;
        assert_eq!(scene.check("a:1-9", Some("a:1-9")), Verdict::default());
    }
}

#[test]
fn a_slow_receiver_is_eligible_within_the_permitted_lag() {
    let mut scene = Scene::in_sync();
    let eligible = (6..11).map(|n| scene.check(&format!("a:1-{n}"), Some("a:1-99")).obstacle);
    assert_eq!(eligible.map(|o| o.is_none()).collect::<Vec<_>>(), [true, true, true, true, false]);
}

#[test]
fn a_slow_applier_is_eligible_once_it_has_applied_the_relay_log() {
    let mut scene = Scene::in_sync();
    (scene.replica().received, scene.replica().lag) = (at("a:1-99"), Some(31));
    let verdict = scene.check("a:1-6", Some("a:1-99"));
    assert!(verdict.is_outdated && verdict.obstacle.is_some());
    (scene.replica().connected, scene.replica().lag) = (false, None);
    assert!(scene.check("a:1-98", None).obstacle.is_some());
    assert_eq!(scene.check("a:1-99", None).obstacle, None);
}

#[test]
fn a_deferred_promotion_is_not_tried_again_before_the_backlog_is_applied() {
    let mut scene = Scene::in_sync();
    scene.replica().received = at("a:1-6");
    assert_eq!(scene.check("a:1-5", Some("a:1-6")).obstacle, None);

    scene.0.is_promotion_deferred = true;
    assert!(scene.check("a:1-5", Some("a:1-6")).obstacle.is_some());
}

#[test]
fn a_connection_is_kept_only_if_the_primary_has_all_that_it_has_sent() {
    let mut scene = Scene::new("n1 async a a:1-6");
    scene.replica().received = at("a:1-6");
    assert!(scene.0.can_keep_connection());

    scene.replica().received = at("a:1-7");
    assert!(!scene.0.can_keep_connection());

    scene.replica().received = at("a:1-6");
    scene.replica().applying = false;
    assert!(!scene.0.can_keep_connection());
}

#[test]
fn a_configured_delay_is_named() {
    let mut scene = Scene::in_sync();
    scene.replica().is_delayed = true;
    scene.replica().received = at("a:1-9");
    assert!(scene.check("a:1-6", Some("a:1-9")).is_delayed);

    scene.replica().connected = false;
    let obstacle = scene.check("a:1-6", None).obstacle.unwrap();
    assert!(obstacle.text.ends_with("a configured delay"), "{obstacle}");
}

#[test]
fn a_backup_delays_only_the_last_step_of_a_promotion() {
    let mut scene = Scene::in_sync();
    scene.replica().received = at("a:1-99");
    scene.replica().lag = Some(20);
    scene.0.blockage = Some(Blockage { lock: Lock::Global, suspects: vec![(7, "dump".into())] });
    // Planned work waits for the backlog, but nothing stands in the way of a failover.
    let remedy = Some(Remedy::Wait { missing: 93 });
    let paused = Verdict { blockage: scene.0.blockage.clone(), remedy, ..Verdict::default() };
    assert_eq!(scene.check("a:1-6", Some("a:1-99")), paused);

    scene.replica().connected = false;
    let verdict = scene.check("a:1-6", None);
    assert_eq!(verdict.obstacle, None);
    assert!(verdict.problem.unwrap().text.ends_with("session 7 (dump)"));
    assert!(scene.0.verdict(&scene.1, Stage::Promotion).obstacle.is_some());
}

#[test]
fn an_old_observation_proves_nothing() {
    let mut scene = Scene::in_sync();
    scene.0.now += VALID_SECONDS;
    assert!(scene.check("a:1-5", None).obstacle.is_some());
}

#[test]
fn the_record_decides_without_the_primary() {
    for (record, eligible) in [
        ("n1 demoted a a:1-5", true),
        ("n1 demoted a a:1-6", false),
        ("n1 semi-sync a a:1-5", true),
        ("n1 semi-sync a a:1-6", false),
        ("n1 alone a a:1-5", false),
        ("n3 async c a:1-5", false),
        ("n2 async b a:1-5", true),
        ("n2 async b a:1-6", false),
        ("n1", false),
    ] {
        let mut scene = Scene::in_sync();
        scene.0.primary = Primary::read(record);
        assert_eq!(scene.check("a:1-5", None).obstacle.is_none(), eligible, "{record}");
    }
}

#[test]
fn what_the_primary_passes_on_from_another_channel_is_no_divergence() {
    let mut scene = Scene::in_sync();
    scene.replica().received = at("a:1-6,f:1-9");
    assert_eq!(scene.check("a:1-6,f:1-9", Some("a:1-5,f:1-7")), Verdict::default());
    scene.replica().connected = false;
    assert_eq!(scene.check("a:1-6,f:1-9", None).obstacle, None);
    // Another replica has received more of both origins.
    scene.0.others.insert("n3".into(), at("a:1-7,f:1-10"));
    assert!(
        scene
            .0
            .verdict(&scene.1, Stage::Promotion)
            .obstacle
            .unwrap()
            .text
            .starts_with("n3 has transactions")
    );
    assert!(scene.check("a:1-6,f:1-10", None).obstacle.unwrap().to_string().contains("diverged"));
}

#[test]
fn a_diverged_server_is_refused_and_blocks_nobody() {
    for (record, primary, diverged) in
        [("async a b:1-8", "a:1-7,b:1-8", "b:1-10"), ("demoted 1 0-2-8,0-1-9", "0-1-9", "0-2-10")]
    {
        let mut scene = Scene::new(&format!("n1 {record}"));
        assert!(
            scene.check(diverged, Some(primary)).obstacle.unwrap().to_string().contains("diverged")
        );
        let mut scene = Scene::new(&format!("n2 {record}"));
        assert_eq!(scene.check(primary, Some(diverged)), Verdict::default());
    }
}

#[test]
fn a_write_to_a_replica_is_found_after_the_primary_has_overtaken_it() {
    for (published, after) in [("0-2-5,0-1-20", 5), ("0-1-20", 0)] {
        let mut scene = Scene::new("n1 async 1");
        scene.replica().received = at("0-1-25");
        scene.replica().applying = false;
        scene.replica().applier_error = disclosure::ThreadError::new(OUT_OF_ORDER, "");

        let verdict = scene.check("0-1-9,0-2-10", Some(published));
        assert_eq!(verdict.errant, [Surplus::Sequence { domain: 0, server: 2, after }]);
        assert_eq!(verdict.remedy, Some(Remedy::Reseed));
    }
}

#[test]
fn stopped_replication_stays_a_problem_after_the_demotion() {
    let mut scene = Scene::new("n1 demoted a a:1-9");
    *scene.replica() = Replica { source: "n1".into(), ..Replica::default() };

    assert!(
        scene
            .check("a:1-5", Some("a:1-9"))
            .problem
            .unwrap()
            .to_string()
            .contains("crm node online n1")
    );
    assert_eq!(scene.check("a:1-9", Some("a:1-9")), Verdict::default());
}

#[test]
fn the_first_primary_is_the_server_with_most() {
    let mut scene = Scene::new("");
    assert_eq!(scene.check("a:1-5", Some("a:1-4")), Verdict::default());
    assert!(scene.check("a:1-5", Some("a:1-6")).obstacle.unwrap().text.starts_with("n1 has"));
}

#[test]
fn unapplied_transactions_prevent_even_a_chosen_promotion() {
    for record in ["n1 semi-sync a a:1-5", "n2"] {
        let mut scene = Scene::in_sync();
        scene.0.primary = Primary::read(record);
        let replica = scene.replica();
        (replica.applying, replica.connected) = (false, false);
        replica.received = at("a:1-70");
        replica.applier_error = disclosure::ThreadError::new(1062, "Duplicate entry");
        let verdict = scene.check("a:1-5", None);
        assert_eq!(verdict.problem, verdict.obstacle);
        let Defect { text: reason, advice } = verdict.obstacle.unwrap();
        assert!(reason.contains("transactions: 65."));
        assert!(reason.ends_with("error 1062 (duplicate key) after GTID a:1-5"), "{reason}");
        assert!(!advice.to_string().contains("crm_attribute") && !verdict.is_outdated);
        scene.replica().applying = true;
        assert!(scene.check("a:1-69", None).obstacle.is_some(), "{record}");
        assert_eq!(scene.check("a:1-70", None).obstacle, None, "{record}");
    }
}

#[test]
fn a_replica_that_missed_a_promotion_finds_the_primary() {
    let mut scene = Scene::in_sync();
    scene.replica().receiver_started = false;
    assert_eq!(
        (scene.0.source_to_attach(false), scene.0.source_to_attach(true)),
        (None, Some("n1"))
    );
    scene.0.primary = Primary::read("n3 alone c a:1-5");
    assert_eq!(scene.0.source_to_attach(false), None, "n3 is offline");
    scene.0.others.insert("n3".into(), at("a:1-5,c:1"));
    assert_eq!(scene.0.source_to_attach(false), Some("n3"));
    scene.0.replica = None;
    assert_eq!(scene.0.source_to_attach(false), Some("n3"));
    for record in ["n3 demoted c a:1-5", "n3", "n2 async b a:1-5"] {
        let facts = Facts { primary: Primary::read(record), ..scene.0.clone() };
        assert_eq!(facts.source_to_attach(true), None, "{record}");
    }
    scene.0.executed = at("a:1-6");
    assert_eq!(scene.0.source_to_attach(true), None, "it has diverged");
}

#[test]
fn only_a_replica_that_catches_up_by_itself_is_waited_for() {
    let wait = |missing| Some(Remedy::Wait { missing });
    assert_eq!(Scene::new("n1 async a").check("a:1-2", Some("a:1-9")).remedy, wait(7));
    assert_eq!(Scene::new("n1 alone a").check("a:1-9", Some("a:1-9")).remedy, wait(0));
    let remedy = |change: fn(&mut Replica)| {
        let mut scene = Scene::in_sync();
        scene.replica().lag = Some(20);
        change(scene.replica());
        scene.check("a:1-6", Some("a:1-9")).remedy
    };
    assert_eq!(remedy(|_| ()), wait(3));
    assert_eq!(remedy(|it| it.lag = Some(2)), None);
    assert_eq!(remedy(|it| it.is_delayed = true), None);
    assert_eq!(remedy(|it| it.connected = false), None);
    assert_eq!(remedy(|it| it.applying = false), None);
    let purged = |it: &mut Replica| (it.receiver_started, it.receiver_errno) = (false, 1236);
    assert_eq!(remedy(purged), Some(Remedy::Reseed));
}

#[test]
fn a_reinstalled_server_with_tables_does_not_follow_a_primary_that_may_be_a_copy() {
    let reinstalled = |position: &str, has_tables: bool| {
        let mut facts = Scene::new("n1 async 1").0;
        facts.primary.as_mut().unwrap().position = at(position);
        facts.others.insert("n1".into(), at(position));
        Facts { replica: None, has_tables, ..facts }
    };

    let unknown = reinstalled("0-2-829,0-1-900", true);
    assert_eq!(unknown.source_to_attach(true), None);
    assert_eq!(unknown.verdict(&History::default(), Stage::Routine).remedy, Some(Remedy::Reseed));

    for known in
        [reinstalled("0-1-900", true), reinstalled("", true), reinstalled("0-2-829", false)]
    {
        assert_eq!(known.source_to_attach(true), Some("n1"), "{known:?}");
    }
}

#[test]
fn an_empty_server_does_not_replace_a_database_from_before_the_binary_log() {
    let mut scene = Scene::new("n1 async a");
    scene.0.populated.insert("n1".into());
    let first_start = Facts { primary: None, replica: None, ..scene.0.clone() };
    assert!(
        first_start
            .verdict(&History::default(), Stage::Promotion)
            .obstacle
            .unwrap()
            .to_string()
            .contains("is empty")
    );

    // The tables may be among the transactions that it has yet to receive.
    assert_eq!(scene.check("", Some("a:1-5")).remedy, Some(Remedy::Wait { missing: 5 }));
    assert_eq!(scene.check("a:1-5", Some("a:1-5")).remedy, Some(Remedy::Reseed));

    scene.0.populated.clear();
    assert!(scene.check("a:1-5", None).obstacle.is_some(), "after the primary's failure");
    assert_eq!(scene.check("a:1-5", Some("a:1-5")), Verdict::default());

    scene.0.populated.insert("n1".into());
    assert_eq!(scene.check("a:1-6", Some("a:1-5")), Verdict::default(), "after a DROP TABLE");
}

#[test]
fn a_replica_is_not_promoted_after_a_reset_of_the_primarys_log() {
    let mut scene = Scene::in_sync();
    scene.0.predates_log_reset = true;

    let verdict = scene.check("a:1-20", Some("a:1-20"));
    assert!(verdict.obstacle.unwrap().to_string().contains("was reset"));
    assert_eq!(verdict.remedy, Some(Remedy::ReseedOnRequest));
    assert!(scene.check("a:1-20", None).obstacle.unwrap().to_string().contains("accepts the loss"));

    scene.0.primary = Primary::read("n1 demoted a a:1-20");
    assert!(
        scene
            .check("a:1-20", Some("a:1-20"))
            .obstacle
            .unwrap()
            .to_string()
            .contains("crm node online n1")
    );

    scene.0.primary = Primary::read("n2");
    assert_eq!(scene.check("a:1-20", None).obstacle, None);
}

#[test]
fn the_first_command_of_the_advice_is_the_next_step_and_loses_nothing() {
    let command = |mut scene: Scene, published, change: fn(&mut Replica)| {
        change(scene.replica());
        let advice = scene.check("a:1-5", published).problem.unwrap().advice.to_string();
        advice.split('\'').nth(1).map(String::from)
    };
    let with_primary = |change| command(Scene::in_sync(), Some("a:1-5"), change);
    let without_primary = |change| command(Scene::in_sync(), None, change);

    let stop = |replica: &mut Replica| replica.applying = false;
    let fail = |replica: &mut Replica| {
        replica.applying = false;
        replica.applier_error = disclosure::ThreadError::new(1062, "");
    };
    let lose_log = |replica: &mut Replica| {
        replica.applying = false;
        replica.applier_error = disclosure::ThreadError::new(1594, "");
    };
    let disconnect = |replica: &mut Replica| {
        replica.connected = false;
        replica.receiver_errno = CANNOT_CONNECT;
    };
    let strand = |replica: &mut Replica| {
        replica.applying = false;
        replica.received = at("a:1-9");
    };

    assert_eq!(with_primary(stop).unwrap(), "START REPLICA");
    assert_eq!(with_primary(fail).unwrap(), "SHOW REPLICA STATUS");
    assert_eq!(with_primary(lose_log).unwrap(), "STOP REPLICA; RESET REPLICA; START REPLICA");
    assert_eq!(with_primary(disconnect).unwrap(), "SHOW REPLICA STATUS");
    assert_eq!(without_primary(disconnect), None, "the failover needs no help");
    assert_eq!(without_primary(strand).unwrap(), "START REPLICA SQL_THREAD");
    assert_eq!(command(Scene::new("n1 alone a"), None, disconnect).unwrap(), "crm why n1");
}
