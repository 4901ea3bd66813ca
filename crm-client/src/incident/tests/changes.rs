//! Renamed and regrouped resources. [`cib`] is the configuration after the change.

use crm_core::model::change::Renames;

use super::archive::in_stages_with;
use super::*;

impl Story {
    /// Until `time`, the primitive `new` had the ID `former`. Returns the commit.
    fn rename(&mut self, time: u64, code: Code, new: &str) -> u64 {
        for entry in self.entries.iter_mut().filter(|entry| entry.event.time_ms < T0 + time) {
            let Event { resource, active, promoted, .. } = &mut entry.event;
            let ids = active.iter_mut().chain(promoted).chain([resource]);
            ids.filter(|id| *id == new).for_each(|id| *id = "former".into());
        }

        let commit = self.by(ALL).add(time, Code::Commit, "n1", &[]).id;
        let event = self.add(time, code, "", &[]);
        event.resource = "former".into();
        event.action = new.into();
        commit
    }

    /// One commit renames groups or clones.
    fn rename_services(&mut self, time: u64, renames: &Renames) {
        self.by(ALL).add(time, Code::Commit, "n1", &[]);
        for (old, new) in renames.iter() {
            let event = self.add(time, Code::Regrouped, "", &[]);
            event.resource = old.into();
            event.action = new.into();
        }
    }

    /// Until `time`, these primitives were part of `service`.
    fn regroup(&mut self, time: u64, service: &str, members: &str) {
        self.by(ALL).add(time, Code::Commit, "n1", &[]);
        let event = self.add(time, Code::Regrouped, "", &[]);
        event.resource = service.into();
        event.active = names(members);
    }
}

#[test]
fn a_rename_in_place_changes_no_outage_before_during_or_after_it() {
    for time in [20_000, 65_200, 200_000] {
        let (mut story, _) = Story::failover();
        let before = story.only().outages;

        story.rename(time, Code::RenamedInPlace, "db");
        assert_eq!(story.only().outages, before, "{time}");
        assert_eq!(story.periods("db-clone"), ["0 Up n1", "59 Down", "65 Up n2"], "{time}");
    }
}

#[test]
fn a_rename_with_a_restart_is_a_planned_outage_of_its_service() {
    let mut story = Story::new();
    let commit = story.rename(20_000, Code::Renamed, "app");
    let plan = story.plan(20_100, &[commit]);
    story.op(20_200, "monitor", "app", "n1", plan).exit_code = Some(7);
    story.op(20_300, "stop", "former", "n1", plan);
    story.op(25_000, "start", "app", "n1", plan);

    assert_eq!(story.periods("web"), ["0 Up n1", "20 Stopped", "25 Up n1"]);
}

#[test]
fn an_earlier_outage_stays_with_the_service_of_its_time() {
    let (mut story, _) = Story::failover();
    let before = outage(&story.only(), "web").clone();
    story.regroup(200_000, "shop", "ip app vm");

    assert_eq!(story.outages_of("shop"), [Outage { service: "shop".into(), ..before }]);
    for service in ["web", "vm"] {
        assert_eq!(story.outages_of(service), []);
    }
}

#[test]
fn a_rename_that_was_not_kept_ends_its_outage_under_the_other_id() {
    let mut story = Story::new();
    let commit = story.add(20_000, Code::Commit, "n1", &[]).id;
    let rename = story.add(20_000, Code::Renamed, "", &[]);
    rename.resource = "db".into();
    rename.action = "main-db".into();

    let plan = story.plan(20_100, &[commit]);
    story.op(20_300, "demote", "db", "n1", plan);
    story.op(22_000, "promote", "main-db", "n1", plan);
    assert_eq!(story.periods("db-clone"), ["0 Up n1", "20 Stopped", "22 Up n1"]);
}

#[test]
fn the_history_follows_a_renamed_service_into_and_out_of_the_archive() {
    let swap = Renames::from_iter([("web", "db-clone"), ("db-clone", "web")]);
    for renames in [Renames::one("shop", "web"), swap] {
        let (mut story, _) = Story::failover();
        let expected = story.analyze();
        story.rename_services(300_000, &renames);

        let former = renames.inverse().applied_to(&cib());
        let cib_at = |time| if time < 300_000 { former.clone() } else { cib() };
        for times in [&[1_000_000][..], &[200_000, 1_000_000], &[200_000, 400_000, 1_000_000]] {
            let analysis = in_stages_with(&story, times, cib_at);
            assert_eq!(analysis.availability(None, None), expected.availability(None, None));

            for name in renames.iter().flat_map(<[&str; 2]>::from) {
                assert_eq!(analysis.find(name).unwrap().impact, expected.incidents[0].impact);
            }
        }
    }
}

#[test]
fn a_service_keeps_the_outage_of_a_former_member_through_two_renames() {
    let mut story = Story::new();
    story.term(0, "n1", true);
    story.record(500, "n1", "shop", "up", "n1");
    story.fail(100_000, "monitor", "member", "n1", 0);
    story.record(100_000, "n1", "shop", "down", "");
    story.record(200_000, "n1", "shop", "up", "n1");
    story.regroup(200_000, "shop", "member");
    story.rename_services(300_000, &Renames::one("shop", "front"));
    story.rename_services(400_000, &Renames::one("front", "web"));
    assert_eq!(story.only().impact, "web was down for 97.0s to 1m50s");

    story.rename_services(500_000, &Renames::one("web", "not-kept"));
    assert_eq!(story.only().impact, "web was down for 97.0s to 1m50s");
}

#[test]
fn both_ids_of_a_renamed_member_select_its_incident() {
    let mut story = Story::new();
    story.fail(100_000, "monitor", "app", "n1", 0);
    story.rename(200_000, Code::RenamedInPlace, "app");

    assert_eq!(story.only().resources, ["app", "former", "web"]);
}
