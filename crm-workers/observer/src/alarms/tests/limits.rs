//! Repaired failures, repetitions and clocks.

use crm_client::describe::offset_time;

use super::*;

fn repaired(crashes: &[Failure]) -> View {
    let steps = [
        Step::inspect("crm incident web", "shows why"),
        Step::repair("crm resource cleanup web").after("fix the cause"),
    ];
    healthy().with(Code::OperationFailed, "web", "monitor failed", steps).after(crashes)
}

#[test]
fn a_repaired_failure_is_one_message() {
    let messages = run(&[(9000, repaired(&[crash(0)])), (100, healthy())]);

    let [(3, only)] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!(only.subject, "RECOVERED: web failed on n1; web was down for 2.0s");
    assert!(!only.body.contains("Cause:"), "{}", only.body);
    assert!(only.resolved && only.body.ends_with("then run 'crm resource cleanup web'\n"));
}

#[test]
fn a_failure_that_leaves_the_history_keeps_its_title() {
    let messages = play(&[(1, healthy().after(&[crash(0)])), (100, healthy())]);

    assert_eq!(messages, ["3 service/web RECOVERED: web failed on n1"]);
}

#[test]
fn a_service_that_joins_a_group_is_not_called_deleted() {
    let mut grouped = healthy();
    grouped.service_mut("web").name = "site".into();

    let messages = play(&[(100, healthy().not_ready("web")), (100, grouped)]);
    assert!(messages[1].contains("web is now a part of site"), "{messages:?}");
}

#[test]
fn every_loss_of_a_node_with_an_outage_is_reported() {
    let losses: Vec<Failure> = (0..8).map(|count| power_loss(count * 100)).collect();
    let round =
        |count| [(40, fenced().after(&losses[..count])), (60, healthy().after(&losses[..count]))];

    let messages = run(&(1..=8).flat_map(round).collect::<Vec<_>>());

    let problems = messages.iter().filter(|(_, message)| message.subject.starts_with("PROBLEM"));
    assert_eq!(
        Vec::from_iter(problems.map(|(time, _)| *time)),
        [0, 100, 200, 300, 400, 500, 600, 700]
    );
}

#[test]
fn a_failure_is_not_reported_again_when_a_node_brings_its_history() {
    let late = [power_loss(0), Failure { ids: vec!["other".into()], ..power_loss(0) }];
    let phases = [
        (5, healthy()),
        (40, fenced().after(&late[..1])),
        (40, healthy()),
        (99, healthy().after(&late)),
    ];

    assert_eq!(run(&phases).len(), 2);
}

#[test]
fn the_first_run_reports_a_failure_that_may_have_followed_the_addition_of_the_recipient() {
    for (ended, expected) in [(40, 1), (20, 0)] {
        let view = |now| View {
            now,
            ..healthy().after(&[Failure { ended: Some(ended), ..power_loss(0) }])
        };
        let mut alarms = Alarms::new(&view(100), Vec::new());

        let messages = [100, 103].map(|now| alarms.update(&view(now)).messages.len());
        assert_eq!(messages, [0, expected]);
    }
}

#[test]
fn a_step_of_the_clock_hides_no_failure() {
    let mut alarms = Alarms::new(&healthy(), Vec::new());
    let mut labels = Vec::new();

    for (now, count) in [(9000, 1), (9003, 1), (5000, 2), (5003, 2)] {
        let crashes = [crash(9000), crash(5000)];
        let news = alarms.update(&View { now, ..repaired(&crashes[..count]) });
        labels.extend(news.messages.into_iter().map(|message| message.resolved));
    }
    assert_eq!(labels, [true, true]);
}

/// `web` crashes `count` times, once in each `period_s`. The watch sees it repaired each time.
fn crash_loop(period_s: i64, count: usize) -> (Vec<Failure>, Vec<(i64, View)>) {
    let crashes: Vec<Failure> = (0..).map(|number| crash(number * period_s)).take(count).collect();
    let phases = (1..=count).map(|seen| (period_s, repaired(&crashes[..seen]))).collect();
    (crashes, phases)
}

#[test]
fn later_crashes_do_not_postpone_the_first_message() {
    let (_, phases) = crash_loop(2, 60);

    assert_eq!(
        play(&phases),
        [
            "10 service/web WARNING: web failed on n1; web was down for 12.0s, in 6 outages (the last: 2.0s) \
          (6 times within 30 minutes)"
        ]
    );
}

#[test]
fn a_crash_loop_is_reported_every_five_minutes_and_ends_with_the_sum_of_its_outages() {
    let (crashes, mut phases) = crash_loop(8, 50);
    phases.push((9000, repaired(&crashes)));

    let messages = run(&phases);

    let times = Vec::from_iter(messages.iter().map(|(time, message)| (*time, message.resolved)));
    assert_eq!(
        times,
        [(3, true), (11, true), (26, false), (326, false), (626, false), (2192, true)]
    );

    let (_, end) = &messages[5];
    assert!(end.body.contains(&format!("Began: {}", offset_time(0))), "{end:?}");
    assert!(end.body.contains("Impact: web was down for 1m40s, in 50 outages"), "{end:?}");
}

#[test]
fn a_lasting_outage_is_not_limited() {
    let (crashes, mut phases) = crash_loop(15, 3);
    phases.push((100, repaired(&crashes).down("web", Code::ResourceStarting).busy()));
    phases.push((100, repaired(&crashes)));

    assert_eq!(
        play(&phases)[3..],
        [
            "105 service/web PROBLEM: web is down: web failed on n1 (3 times within 30 minutes)",
            "150 service/web WARNING: up again: web (3 times within 30 minutes)",
        ]
    );
}

#[test]
fn a_warning_that_flaps_stays_open() {
    let low = healthy().with(Code::DiskLow, "n2", "low", []);
    let phases = vec![[(50, low), (50, healthy())]; 50].concat();

    assert_eq!(play(&phases)[4..], ["230 disk/n2 WARNING: low (3 times within 30 minutes)"]);
}

#[test]
fn an_open_alarm_of_release_0_5_gets_its_end_and_no_repetition() {
    let stored = r#"{"all":[{"subject":{"Disk":"n2"},"episode":{"since":0,"kind":"protection","title":"low",
        "services":[],"proofs":[{"Member":"n2"}],"facts":[[{"Finding":["disk-low","n2",0]},0]],
        "told":[{"Finding":["disk-low","n2",0]},{"NeedsPerson":"disk-low"}],"failure":null,"is_failure_untold":false,
        "passed_over":0,"is_repeating":false,"is_resting":false},"ends":[],"beginnings":{},"was_repaired":false,
        "last_message":30,"told_services":[],"told_operations":[]}],"known_failures":[],"inherited":[]}"#;
    let mut alarms: Alarms = serde_json::from_str(stored).unwrap();
    let low = healthy().with(Code::DiskLow, "n2", "low", []);

    let runs = [(100, &low), (200, &low), (300, &healthy()), (310, &healthy())];
    let news = runs.map(|(now, view)| alarms.update(&View { now, ..view.clone() }).messages);

    let subjects = Vec::from_iter(news.iter().flatten().map(|message| &message.subject));
    assert_eq!(subjects, ["RESOLVED: low"]);
}

#[test]
fn a_new_outage_of_a_repeating_alarm_is_reported_after_twenty_seconds() {
    let (mut crashes, mut phases) = crash_loop(15, 3);
    crashes.push(lasting(crash(45)));
    let mut down = repaired(&crashes).down("web", Code::ResourceStarting).busy();
    down.service_mut("web").since = Some(45);
    phases.push((30, down));

    assert_eq!(
        play(&phases)[3..],
        ["65 service/web PROBLEM: web is down: web failed on n1 (4 times within 30 minutes)"]
    );
}

#[test]
fn the_limit_on_repetitions_does_not_delay_another_fault() {
    let crashes = [crash(0), crash(2), crash(4)];
    let phases = [(60, repaired(&crashes)), (100, repaired(&crashes).not_ready("web"))];

    let messages = run(&phases);
    let [(10, _), (90, update)] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!(update.subject, "WARNING: n2 is not ready for web");
}

#[test]
fn a_warning_does_not_cover_an_outage_that_was_not_noticed_yet() {
    let exposed = || healthy().not_ready("web");

    let messages = play(&[(40, exposed()), (100, exposed().after(&[crash(25)]))]);
    assert_eq!(messages.len(), 2, "{messages:?}");
    assert!(messages[1].contains("web was down for 2.0s"), "{messages:?}");
}
