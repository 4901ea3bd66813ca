//! An archive gives the same answers as the whole history, although the events before its checkpoint are gone.

use super::*;

const DAY: u64 = 86_400_000;

/// The analysis of n2 at each of these times is archived, except the last.
fn in_stages(story: &Story, times: &[u64]) -> Analysis {
    in_stages_with(story, times, |_| cib())
}

/// The same, with the configuration of each time.
pub fn in_stages_with(story: &Story, times: &[u64], cib_at: impl Fn(u64) -> Element) -> Analysis {
    let mut whole = story.merged();
    for (seq, entry) in
        (1..).zip(whole.entries.iter_mut().filter(|it| it.recorded_by.contains(&"n2".into())))
    {
        (entry.event.seq, entry.event.recorder) = (seq, String::new());
    }
    times.iter().fold(Analysis::default(), |previous, time| {
        let index: Index =
            serde_json::from_str(&serde_json::to_string(&previous.into_archive().0).unwrap())
                .unwrap();
        let mut part = whole.clone();
        part.entries.retain(|it| it.event.time_ms <= T0 + time);
        index.checkpoint.trim(&mut part);
        Analysis::after(index, &part, Some(&cib_at(*time)), T0 + time)
    })
}

#[test]
fn a_checkpoint_changes_neither_the_incidents_nor_the_availability() {
    let mut stranded = Story::recorded();
    stranded.record(100_000, "n1", "mail", "stuck", "");
    stranded.record(700_000, "n1", "mail", "up", "n2");

    let mut failed = Story::new();
    failed.fail(60_000, "monitor", "mail", "n2", 0);
    failed.request(700_000, "start");

    let facts = |it: Analysis| {
        let incidents = it
            .incidents
            .iter()
            .map(|it| (it.id.clone(), it.title.clone(), it.began_ms, it.ended_ms));
        let periods = it.periods(None, None).into_iter().flat_map(|history| history.periods);
        let certain = periods.filter(|period| period.is_certain);
        let states =
            Vec::from_iter(certain.map(|period| (period.state, period.from_ms, period.nodes)));
        (Vec::from_iter(incidents), it.availability(None, None), states)
    };
    for story in [Story::failover().0, Story::blackout(), stranded, failed] {
        for times in [&[30_000, 1_000_000][..], &[200_000, 400_000, 900_000, 1_000_000]] {
            assert_eq!(facts(in_stages(&story, times)), facts(story.analyze()), "{times:?}");
        }
    }
}

#[test]
fn an_incident_is_archived_when_it_is_over_and_kept_for_a_year() {
    let (mut story, _) = Story::failover();
    assert_eq!([100_000, 700_000].map(|time| in_stages(&story, &[time]).is_ripe()), [false, true]);
    assert_eq!(
        [365, 367].map(|days| in_stages(&story, &[DAY, days * DAY, days * DAY]).incidents.len()),
        [1, 0]
    );
    story.missing = "n1";
    assert!(!in_stages(&story, &[DAY]).is_ripe());
}

#[test]
fn what_a_peer_has_recorded_before_the_oldest_own_event_is_no_outage() {
    let mut story = Story::new();
    story.start(70_000, "n1", "reset");
    story.by(ALL).add(900_000, Code::Commit, "n2", &[]).recorder.clear();
    let mut merged = story.merged();
    Index::default().checkpoint.trim(&mut merged);
    let analysis = Analysis::new(&merged, Some(&cib()), T0 + 1_000_000);
    assert_eq!(
        (analysis.incidents.len(), analysis.availability(None, None).observed_ms),
        (0, 100_000)
    );
}

/// A pair has lost node2, moved both services to it, restarted `web` after a failure, and disabled `db-clone`.
#[test]
fn an_archive_of_release_0_4_is_continued() {
    let index: Index = serde_json::from_str(include_str!("index-0.4.0.json")).unwrap();
    let archived_at = index.checkpoint.time_ms;

    let mut story = Story { entries: Vec::new(), side: "n2", missing: "" };
    let commit = story.add(0, Code::Commit, "node2", &[]).id;
    let plan = story.plan(0, &[commit]);
    story.op(0, "promote", "db", "node2", plan);
    story.entries.iter_mut().for_each(|entry| entry.event.time_ms = archived_at + 10_000);

    let analysis = Analysis::after(index, &story.merged(), Some(&cib()), archived_at + 20_000);
    let ids = Vec::from_iter(analysis.incidents.iter().map(|incident| incident.id.as_str()));
    assert_eq!(ids, ["0d09cb99", "15234bf1", "19484722", "2cbcb14e"]);

    let services = analysis.availability(None, None).services;
    let sums = |name: &str| {
        let own = services.iter().find(|service| service.service == name).unwrap();
        (own.outages, own.unplanned_ms, own.planned_outages, own.planned_ms, own.observed_ms)
    };
    assert_eq!(sums("web"), (1, 1825, 1, 338, 31_502));
    assert_eq!(sums("db-clone"), (0, 0, 2, 14_378, 31_155));

    let histories = analysis.periods(Some(archived_at - 1000), None);
    let web = &histories.iter().find(|history| history.service == "web").unwrap().periods;
    let states = Vec::from_iter(web.iter().map(|period| (period.state, period.nodes.join(" "))));
    assert_eq!(states, [(PeriodState::Up, String::new()), (PeriodState::Up, "node2".into())]);
}
