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
    assert_eq!(only.subject, "RECOVERED: web failed on n1; web was down for 2s");
    assert!(!only.body.contains("Cause:"), "{}", only.body);
    assert!(only.resolved && only.body.ends_with("then run 'crm resource cleanup web'\n"));
}

#[test]
fn a_failure_that_leaves_the_history_keeps_its_title() {
    let messages = play(&[(1, healthy().after(&[crash(0)])), (100, healthy())]);

    assert_eq!(messages, ["3 service/web RECOVERED: web failed on n1"]);
}

#[test]
fn its_repetition_is_an_alarm_that_reports_only_a_lasting_outage() {
    let crashes: Vec<Failure> = (0..7).map(|count| crash(count * 15)).collect();
    let mut phases: Vec<_> = (1..=6).map(|count| (15, repaired(&crashes[..count]))).collect();
    phases.push((100, repaired(&crashes).down("web", Code::ResourceStarting).busy()));
    phases.push((9000, repaired(&crashes)));

    assert_eq!(
        play(&phases),
        [
            "3 service/web RECOVERED: web failed on n1; web was down for 2s",
            "18 service/web WARNING: 2 times within 30 minutes, most recently: web failed on n1",
            "150 service/web PROBLEM: web is down: web failed on n1",
            "195 service/web WARNING: up again: web",
            "1990 service/web RESOLVED: web is up; it was: web failed on n1",
        ]
    );
}

#[test]
fn a_repetition_dates_from_the_first_failure_and_its_end_from_the_last() {
    let crashes = [crash(0), crash(15)];
    let messages = run(&[(15, repaired(&crashes[..1])), (9000, repaired(&crashes))]);

    let [_, (_, repetition), (_, end)] = &messages[..] else { panic!("{messages:?}") };
    assert!(repetition.body.contains(&format!("Since: {}", offset_time(0))), "{repetition:?}");
    assert!(end.body.contains(&format!("Began: {}", offset_time(15))), "{end:?}");
}

#[test]
fn a_warning_that_flaps_is_limited_and_a_new_outage_is_not() {
    let low = healthy().with(Code::DiskLow, "n2", "low", []);
    let mut phases = vec![[(50, low), (50, healthy())]; 50].concat();
    phases.push((10, fenced().after(&[power_loss(5000)])));

    let messages = play(&phases);

    assert_eq!(
        messages[6..],
        [
            "330 disk/n2 WARNING: low",
            "360 disk/n2 WARNING: 4 times within 30 minutes, most recently: low",
            "5000 node/n1 PROBLEM: n1 lost power; web was down for 2s",
        ]
    );
}

#[test]
fn a_service_that_joins_a_group_is_not_called_deleted() {
    let mut grouped = healthy();
    grouped.service_mut("web").name = "site".into();

    let messages = play(&[(100, healthy().not_ready("web")), (100, grouped)]);
    assert!(messages[1].contains("web is now a part of site"), "{messages:?}");
}

#[test]
fn a_repair_that_was_seen_does_not_become_unknown() {
    let mut phases = vec![[(50, healthy().not_ready("web")), (50, healthy())]; 4].concat();
    let until_repaired = play(&phases);

    phases.push((300, healthy().standby("n2")));
    assert_eq!(play(&phases), until_repaired);
}

#[test]
fn a_repeated_warning_is_reported_once_it_lasts() {
    let crashes = [crash(0), crash(15)];
    let not_ready = || repaired(&crashes).not_ready("web");

    let messages = play(&[
        (15, repaired(&crashes[..1])),
        (85, repaired(&crashes)),
        (50, not_ready()),
        (50, repaired(&crashes)),
        (50, not_ready()),
        (50, repaired(&crashes)),
        (9000, not_ready()),
    ]);

    assert_eq!(
        messages[2..],
        [
            "130 service/web WARNING: n2 is not ready for web",
            "600 service/web WARNING: n2 is not ready for web",
        ]
    );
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
    assert_eq!(labels, [true, false]);
}
