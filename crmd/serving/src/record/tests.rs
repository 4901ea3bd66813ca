use super::*;

const T0: u64 = 1_800_000_000_000;

fn term(coordinator: &str, ring: u64) -> Term {
    let members = vec!["n1".into(), "n2".into()];
    Term { coordinator: coordinator.into(), members, is_quorate: true, ring }
}

fn up(name: &str, node: &str) -> State {
    State {
        top: crm_core::scheduler::model::RscIx(0),
        name: name.into(),
        serving: Serving::Up,
        reason: None,
        since: None,
        is_wanted: true,
        is_partial: false,
        has_check: false,
        answers: false,
        is_stuck: false,
        nodes: [node.into()].into(),
    }
}

fn not_up(name: &str, serving: Serving, reason: Reason) -> State {
    State { serving, reason: Some(reason), nodes: BTreeSet::new(), ..up(name, "") }
}

fn inactive(name: &str) -> State {
    not_up(name, Serving::Down, Reason::Inactive { id: name.into() })
}

/// Records an observation at `time_s`, which all `members` receive. Returns the codes and texts of its events.
fn observe(members: &mut [&mut Record], term: &Term, time_s: u64, states: &[State]) -> Vec<String> {
    let time_ms = T0 + time_s * 1000;
    let observation = Observation { term: term.clone(), time_ms, states: states.into() };

    let events = members[0].extend(&observation, time_ms + 20);
    for event in &events {
        members.iter_mut().for_each(|member| member.follow(event, time_ms + 20));
    }
    events.iter().map(|event| format!("{}: {}", event.code, event.text)).collect()
}

fn down_since_s(record: &Record, coordinator: &str) -> Option<u64> {
    let since = *record.times(coordinator).down.get("web")?;
    Some(since.unsigned_abs() - T0 / 1000)
}

#[test]
fn a_term_restates_everything_and_then_only_changes_are_recorded() {
    let record = &mut [&mut Record::default()];
    let states = [up("db", "n1"), up("web", "n1")];

    assert_eq!(
        observe(record, &term("n1", 1), 0, &states),
        ["term-begun: n1 records the state of the services", "service-state: db, web are up on n1"]
    );
    assert_eq!(observe(record, &term("n1", 1), 1, &states), [""; 0]);
    assert_eq!(
        observe(record, &term("n1", 2), 2, &states)[1],
        "service-restated: db, web are up on n1"
    );
    assert_eq!(
        observe(record, &term("n1", 2), 3, &[inactive("web")]),
        [
            "service-state: db is no longer configured",
            "service-state: web is down: web does not run"
        ]
    );
}

#[test]
fn an_outage_begins_when_its_node_was_last_heard() {
    let mut record = Record::default();
    observe(&mut [&mut record], &term("n2", 1), 0, &[up("web", "n1")]);

    let suspicion = Event { duration_ms: 500, ..Event::new(Code::Suspected, "n1", String::new()) };
    record.follow(&suspicion, T0 + 60_500);
    let lost = not_up("web", Serving::Down, Reason::Lost { node: "n1".into() });
    observe(&mut [&mut record], &term("n2", 2), 63, &[lost]);

    assert_eq!(down_since_s(&record, "n2"), Some(60));
}

#[test]
fn an_outage_keeps_its_beginning_through_a_cleanup_and_a_new_coordinator() {
    let [mut first, mut second, mut joiner] = Default::default();
    let probed = not_up("web", Serving::Unknown, Reason::Probing { id: "web".into() });

    observe(&mut [&mut first, &mut second], &term("n1", 1), 10, &[inactive("web")]);
    observe(&mut [&mut first, &mut second], &term("n1", 1), 20, &[probed]);
    observe(&mut [&mut second, &mut joiner], &term("n2", 2), 30, &[inactive("web")]);

    assert_eq!([&second, &joiner].map(|record| down_since_s(record, "n2")), [Some(10); 2]);
    assert_eq!(down_since_s(&second, "n3"), None, "that coordinator has recorded nothing");

    observe(&mut [&mut second], &term("n2", 2), 40, &[up("web", "n2")]);
    assert_eq!(down_since_s(&second, "n2"), None);
}
