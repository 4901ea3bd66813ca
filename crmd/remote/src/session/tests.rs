use crm_core::cib::parse;

use super::*;

/// The requests as `op resource`, and the events.
fn drain(session: &mut Session) -> (Vec<String>, Vec<Event>) {
    let (mut sent, mut events) = (Vec::new(), Vec::new());
    while let Some(output) = session.next_output() {
        match output {
            Output::Send(request) => {
                let resource = request.descendants().find_map(|e| e.attr("lrmd_rsc_id"));
                let name = request.attr("lrmd_op").unwrap().trim_start_matches("lrmd_");
                sent.push(format!("{name} {}", resource.unwrap_or_default()).trim().to_string());
            }
            Output::Event(event) => events.push(event),
            Output::Proxy(_) => panic!("no IPC session was opened"),
        }
    }
    (sent, events)
}

/// Answers the newest request.
fn reply(session: &mut Session, code: i32, inside: &str) -> Result<(), String> {
    let reply = parse(&format!("<lrmd_reply lrmd_rc='{code}'>{inside}</lrmd_reply>")).unwrap();
    session.receive(message::stamp(reply, Kind::Reply, session.last_id))
}

fn notify(session: &mut Session, key: &str, code: i32) {
    let text = format!(
        "<lrmd_notify lrmd_op='lrmd_rsc_exec' lrmd_rsc_userdata_str='{key}' lrmd_exec_rc='{code}' \
         lrmd_exec_op_status='0' lrmd_callid='9'/>"
    );
    session.receive(message::stamp(parse(&text).unwrap(), Kind::Notify, 0)).unwrap();
}

fn connected() -> Session {
    let mut session = Session::new(&Target::default());
    (0..3).for_each(|_| reply(&mut session, 0, "").unwrap());
    assert!(matches!(drain(&mut session).1[..], [Event::Connected { .. }]));
    session
}

fn execute(session: &mut Session, action: &str, interval_s: u64, key: &str) -> Vec<String> {
    session.command(Command::Execute(Box::new(Operation {
        resource: "web".into(),
        agent: AgentName::parse("Dummy").unwrap(),
        action: action.into(),
        interval: Duration::from_secs(interval_s),
        timeout: Duration::from_secs(20),
        start_delay: Duration::ZERO,
        params: BTreeMap::new(),
        key: key.into(),
        implementation: None,
    })));
    drain(session).0
}

#[test]
fn the_monitors_of_a_former_holder_are_cancelled_before_the_link_is_up() {
    let mut session = Session::new(&Target::default());
    reply(&mut session, 0, "").unwrap();
    let left = "<lrmd_rsc lrmd_rsc_id='web'><lrmd_rsc_op lrmd_rsc_action='monitor' \
                lrmd_rsc_interval='2000'/></lrmd_rsc>";
    reply(&mut session, 0, left).unwrap();
    notify(&mut session, "a key of the former holder", 7);
    let (sent, events) = drain(&mut session);
    assert_eq!(sent[2..], ["get_recurring", "rsc_cancel web", "rsc_info crm-ping"]);
    assert!(events.is_empty());
}

#[test]
fn a_stop_cancels_the_monitor_and_its_late_result_is_dropped() {
    let mut session = connected();
    assert_eq!(execute(&mut session, "monitor", 2, "m"), ["rsc_register web", "rsc_exec web"]);
    assert_eq!(execute(&mut session, "notify", 0, "n"), ["rsc_exec web"]);
    [0, 7].into_iter().for_each(|code| notify(&mut session, "m", code));
    assert_eq!(drain(&mut session).1.len(), 2);
    assert_eq!(execute(&mut session, "stop", 0, "s"), ["rsc_cancel web", "rsc_exec web"]);
    ["m", "s", "s"].into_iter().for_each(|key| notify(&mut session, key, 0));
    assert!(matches!(&drain(&mut session).1[..], [Event::Result(r)] if r.operation.key == "s"));
}

#[test]
fn refusals_are_reported() {
    let mut session = connected();
    execute(&mut session, "start", 0, "s");
    reply(&mut session, -19, "").unwrap();
    let [Event::Result(result)] = &drain(&mut session).1[..] else { panic!("no result") };
    assert_eq!((result.status, result.exit), (ExecutionStatus::Error, ExitCode::ERROR));
    let refused = reply(&mut Session::new(&Target::default()), -71, "").unwrap_err();
    assert!(refused.starts_with("it refuses this client"), "{refused}");
}

#[test]
fn a_host_has_the_whole_timeout_to_answer_a_ping() {
    let mut session = connected();
    for _ in 0..10 {
        assert!(session.tick());
        assert_eq!(drain(&mut session).0, ["rsc_info crm-ping"]);
        session.heard();
    }
    session.command(Command::DeadAfter(Duration::from_secs(3)));
    assert!(session.tick());
    let mut waited = session.tick_interval();
    while session.tick() {
        waited += session.tick_interval();
    }
    assert_eq!((waited.as_millis(), drain(&mut session).0.len()), (3000, 1));
}

#[test]
fn the_end_of_an_outage_extends_that_time_once() {
    let mut session = connected();
    for _ in 0..2 {
        assert!((0..TICKS).all(|_| session.tick()) && session.is_overdue());
        let ticks = (0..20).take_while(|_| {
            session.on_outage_over();
            session.tick()
        });
        assert_eq!(ticks.count(), TICKS as usize - 1);
        session.heard();
    }
}

#[test]
fn a_watchdog_counts_as_checked_only_when_the_daemon_answers_afterwards() {
    let mut session = connected();
    session.command(Command::CheckWatchdog("10s".into()));
    assert!(drain(&mut session).1.is_empty() && session.is_checking_watchdog());
    reply(&mut session, 0, "").unwrap();
    assert!(matches!(&drain(&mut session).1[..], [Event::WatchdogChecked(time)] if time == "10s"));
    assert_eq!(session.unanswered(), 0);
}

#[test]
fn a_pending_result_is_no_result() {
    let mut session = connected();
    for (interval_s, key, repeated) in [(10, "monitor", 0), (0, "probe", 1)] {
        execute(&mut session, "monitor", interval_s, key);
        let text = format!(
            "<lrmd_notify lrmd_op='lrmd_rsc_exec' lrmd_rsc_userdata_str='{key}' lrmd_exec_rc='193' \
             lrmd_exec_op_status='-1'/>"
        );
        session.receive(message::stamp(parse(&text).unwrap(), Kind::Notify, 0)).unwrap();
        let (sent, events) = drain(&mut session);
        assert_eq!((sent.len(), events.len()), (repeated, 0), "{key}");
        notify(&mut session, key, 0);
        assert!(matches!(drain(&mut session).1[..], [Event::Result(_)]), "{key}");
    }
}
