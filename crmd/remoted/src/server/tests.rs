use std::cell::RefCell;
use std::rc::Rc;

use crm_core::cib::parse;
use crm_lrm::operation::{CallId, ExecutionStatus, ExitCode};

use super::*;

/// Records what happens to a watchdog with a timeout of 5 s.
#[derive(Clone, Default)]
struct Recorded(Rc<RefCell<Vec<&'static str>>>);

impl Watchdog for Recorded {
    fn arm(&mut self) -> Result<Duration, String> {
        self.0.borrow_mut().push("arm");
        Ok(Duration::from_secs(5))
    }

    fn feed(&mut self) {
        self.0.borrow_mut().push("feed");
    }

    fn disarm(&mut self) {
        self.0.borrow_mut().push("disarm");
    }
}

struct Host {
    server: Server<Recorded>,
    watchdog: Recorded,
    now: Duration,
}

impl Host {
    /// Client 1 is the holder, and `web` is registered.
    fn new() -> Host {
        let watchdog = Recorded::default();
        let mut host =
            Host { server: Server::new(watchdog.clone()), watchdog, now: Duration::ZERO };
        assert_eq!(code(&host.sign_on(1, "5.1")), 0);
        host.ask(1, "lrmd_rsc_register", "lrmd_class='lsb' lrmd_type='web'");
        host
    }

    fn effects(&mut self) -> Vec<Effect> {
        std::iter::from_fn(|| self.server.next_effect()).collect()
    }

    fn send(&mut self, client: ClientId, xml: &str) -> Vec<Effect> {
        self.server.on_message(client, &parse(xml).unwrap(), self.now);
        self.effects()
    }

    fn sign_on(&mut self, client: ClientId, term: &str) -> Vec<Effect> {
        self.server.on_connect(client, format!("n{client}"), self.now);
        let xml = format!("<c lrmd_op='register' lrmd_protocol_version='1.1' crm_term='{term}'/>");
        self.send(client, &xml)
    }

    fn ask(&mut self, client: ClientId, operation: &str, arguments: &str) -> Vec<Effect> {
        let data =
            format!("<lrmd_calldata><lrmd_rsc lrmd_rsc_id='web' {arguments}/></lrmd_calldata>");
        self.send(client, &format!("<c lrmd_op='{operation}'>{data}</c>"))
    }

    fn order(&mut self, arguments: &str) -> Operation {
        let operation = |effect| if let Effect::Execute(it) = effect { Some(*it) } else { None };
        self.ask(1, "lrmd_rsc_exec", arguments).into_iter().find_map(operation).unwrap()
    }

    fn finish(&mut self, operation: Operation, status: ExecutionStatus) -> Vec<Effect> {
        let result = OperationResult {
            operation,
            call_id: CallId(1),
            status,
            exit: ExitCode::OK,
            exit_reason: String::new(),
            stdout: b"a\x1b\xff".to_vec(),
            stderr: Vec::new(),
            metadata: None,
            queue_time: Duration::ZERO,
            exec_time: Duration::ZERO,
            implementation: None,
        };
        self.server.on_result(&result, Duration::ZERO);
        self.effects()
    }

    fn run(&mut self, action: &str) {
        let operation = self.order(&format!("lrmd_rsc_action='{action}'"));
        self.finish(operation, ExecutionStatus::Done);
    }

    fn tick(&mut self, second: u64) -> Vec<Effect> {
        self.now = Duration::from_secs(second);
        self.server.on_tick(self.now);
        self.effects()
    }

    fn is_fed_at(&mut self, second: u64) -> bool {
        self.watchdog.0.take();
        self.tick(second);
        self.watchdog.0.take() == ["feed"]
    }

    /// Answers the lease's question of that second.
    fn answer(&mut self, client: ClientId, second: u64) {
        let session = format!("lrmd_ipc_session='lease-{second}000'");
        self.send(client, &format!("<p lrmd_op='ipc_fwd' lrmd_ipc_op='destroy' {session}/>"));
    }

    fn terminate(&mut self) -> Vec<Effect> {
        self.server.on_terminate(self.now);
        self.effects()
    }
}

fn sent<'a>(effects: &'a [Effect], to: ClientId, attribute: &str) -> Option<&'a str> {
    effects.iter().find_map(|effect| match effect {
        Effect::Send(id, message) if *id == to => message.attr(attribute),
        _ => None,
    })
}

fn code(effects: &[Effect]) -> i32 {
    (1..9).find_map(|id| sent(effects, id, "lrmd_rc")).unwrap().parse().unwrap()
}

fn exits(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Exit))
}

const START: &str = "lrmd_rsc_action='start'";
const MONITOR: &str = "lrmd_rsc_action='monitor' lrmd_rsc_interval='1000'";
const STALE: i32 = -(Errno::ESTALE as i32);

#[test]
fn a_former_holder_is_not_obeyed_and_cannot_sign_on_again() {
    let mut host = Host::new();
    assert_eq!(sent(&host.sign_on(2, "5.2"), 1, "lrmd_op"), Some("lrmd_rsc_new_client"));
    let refused = host.ask(1, "lrmd_rsc_exec", START);
    assert_eq!((code(&refused), refused.len()), (STALE, 1));
    assert_eq!(code(&host.ask(1, "lrmd_rsc_poke", "")), 0);
    let again = host.sign_on(3, "5.1");
    assert_eq!((code(&again), sent(&again, 2, "lrmd_op")), (STALE, None));
    assert!(code(&host.ask(2, "lrmd_rsc_exec", START)) > 0);

    host.server.on_disconnect(2, "test");
    assert!(matches!(host.effects()[..], [Effect::ServeCommands(false), Effect::Close(1)]));
    assert_eq!(code(&host.sign_on(4, "4.9")), STALE);
    host.tick(TERM_MEMORY.as_secs());
    assert_eq!(code(&host.sign_on(5, "1.0")), 0, "a new cluster");
}

#[test]
fn results_carry_the_call_and_user_data_and_a_replaced_monitor_is_silent() {
    let mut host = Host::new();
    let old = host.order(MONITOR);
    let new = host.order(&format!("{MONITOR} lrmd_rsc_userdata_str='1:2 3'"));
    assert!(host.finish(old, ExecutionStatus::Cancelled).is_empty());
    let result = host.finish(new, ExecutionStatus::Done);
    assert_eq!(sent(&result, 1, "lrmd_callid"), Some("4"));
    assert_eq!(sent(&result, 1, "lrmd_rsc_userdata_str"), Some("1:2 3"));
    assert_eq!(sent(&result, 1, "lrmd_rsc_output"), Some("a\u{fffd}"));
    let [Effect::Send(_, list)] = &host.ask(1, "lrmd_get_recurring", "")[..] else { panic!() };
    assert_eq!(list.child("lrmd_rsc").unwrap().children().count(), 1);
    assert!(matches!(host.ask(1, "lrmd_rsc_cancel", MONITOR)[0], Effect::Cancel { .. }));
}

#[test]
fn bad_requests_are_refused_and_tables_are_bounded() {
    let mut host = Host::new();
    for (operation, arguments) in [
        ("lrmd_rsc_exec", ""),
        ("lrmd_rsc_exec", "lrmd_rsc_action='start' lrmd_timeout='-1'"),
        ("lrmd_rsc_register", "lrmd_class='stonith' lrmd_type='fence_ipmilan'"),
        ("lrmd_alert_exec", ""),
    ] {
        let refused = host.ask(1, operation, arguments);
        assert!(code(&refused) < 0 && refused.len() == 1, "{operation} {arguments}");
    }
    (2..100).for_each(|id| host.server.on_connect(id, String::new(), host.now));
    assert_eq!(host.server.clients.len(), MAX_CLIENTS);
    host.effects();
    assert_eq!(sent(&host.ask(99, "lrmd_rsc_exec", START), 99, "lrmd_rc"), Some("-1"));
    host.tick(IDLE_TIMEOUT.as_secs());
    assert_eq!(host.server.clients.keys().collect::<Vec<_>>(), [&1]);
    (0..calls::MAX_CALLS).for_each(|_| drop(host.order(START)));
    assert_eq!(code(&host.ask(1, "lrmd_rsc_exec", START)), -(Errno::ENOSPC as i32));
}

#[test]
fn shutdown_waits_for_the_cluster_once_it_has_answered() {
    let answer = |operation| format!("<p lrmd_op='ipc_fwd' lrmd_ipc_op='{operation}'/>");
    let mut host = Host::new();
    assert_eq!(sent(&host.terminate(), 1, "lrmd_ipc_op"), Some("shutdown_req"));
    assert!(!exits(&host.tick(19)) && exits(&host.tick(20)));

    let mut host = Host::new();
    host.terminate();
    host.send(1, &answer("shutdown_ack"));
    assert!(!exits(&host.tick(600)));
    assert_eq!(sent(&host.sign_on(2, "6.1"), 2, "lrmd_ipc_op"), Some("shutdown_req"));
    host.server.on_disconnect(2, "test");
    assert!(exits(&host.effects()));

    let mut host = Host::new();
    assert!(!exits(&host.send(1, &answer("shutdown_nack"))), "nobody has asked");
    host.terminate();
    assert!(exits(&host.send(1, &answer("shutdown_nack"))));
}

#[test]
fn the_watchdog_resets_only_a_host_with_resources_and_without_a_holder() {
    let mut host = Host::new();
    assert!(!host.is_fed_at(1));
    assert!(matches!(host.ask(1, "lrmd_check", "lrmd_watchdog='7s'")[0], Effect::Close(1)));
    assert_eq!(host.watchdog.0.take(), ["arm", "disarm"]);
    host.sign_on(1, "5.2");
    assert!(host.ask(1, "lrmd_check", "lrmd_watchdog='-1'").is_empty());
    host.run("start");
    host.run("stop");
    assert!(host.is_fed_at(100), "nothing runs");
    assert_eq!(code(&host.ask(1, "lrmd_rsc_exec", START)), -(Errno::ETIMEDOUT as i32));
    assert_eq!(sent(&host.tick(100), 1, "lrmd_ipc_session"), Some("lease-100000"));
    host.tick(102);
    host.answer(1, 100);

    // A start in progress counts. The last feed must be a whole timeout before second 110.
    host.order(START);
    assert!(host.is_fed_at(103) && !host.is_fed_at(104));
    assert!(matches!(host.sign_on(2, "6.1")[..], [Effect::Close(2)]), "expiry is final");
    host.server.on_disconnect(1, "test");
    assert!(exits(&host.terminate()) && host.watchdog.0.take().is_empty());
}

#[test]
fn a_new_holder_keeps_the_lease_and_a_clean_exit_disarms() {
    let mut host = Host::new();
    host.ask(1, "lrmd_check", "lrmd_watchdog='20s'");
    host.run("start");
    host.tick(10);
    host.sign_on(2, "6.1");
    assert!(host.is_fed_at(23));
    host.answer(1, 23);
    assert!(!host.is_fed_at(24), "a former holder renews nothing");

    for (last_action, expected) in [("start", &[][..]), ("stop", &["disarm"])] {
        let mut host = Host::new();
        host.ask(1, "lrmd_check", "lrmd_watchdog='20s'");
        host.run(last_action);
        host.server.on_disconnect(1, "test");
        host.watchdog.0.take();
        assert!(exits(&host.terminate()));
        assert_eq!(host.watchdog.0.take(), expected);
    }
}
