use crm_core::cib::parse;

use super::*;
use crate::controller::PowerQuery;
use crate::controller::testing::*;

const MS: fn(u64) -> Duration = Duration::from_millis;

/// n1 of three nodes, with these devices and fencing levels.
struct Bench {
    cx: Context,
    suspicions: Suspicions,
    delayed: BTreeMap<NodeId, Duration>,
}

fn device(id: &str, kind: &str, params: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!("<nvpair id='{id}-{name}' name='{name}' value='{value}'/>")
    };
    let pairs: String = params.iter().map(pair).collect();
    format!(
        "<primitive id='{id}' class='stonith' type='{kind}'>\
         <instance_attributes id='{id}-params'>{pairs}</instance_attributes></primitive>"
    )
}

fn power(id: &str) -> String {
    device(id, "fence_ipmilan", &[])
}

fn queries_in(output: Output) -> Vec<PowerQuery> {
    let query = |effect| match effect {
        Effect::QueryPower(query) => Some(*query),
        _ => None,
    };
    output.effects.into_iter().filter_map(query).collect()
}

impl Bench {
    fn new(devices: &str) -> Bench {
        Bench::with(&[], devices, "")
    }

    fn with(properties: &[(&str, &str)], devices: &str, levels: &str) -> Bench {
        Bench::on(context(properties), devices, levels)
    }

    fn on(mut cx: Context, devices: &str, levels: &str) -> Bench {
        cx.cib.tamper(|cib| {
            let configuration = cib.child_or_insert("configuration");
            for (name, content) in [("resources", devices), ("fencing-topology", levels)] {
                *configuration.child_or_insert(name) =
                    parse(&format!("<{name}>{content}</{name}>")).unwrap();
            }
        });
        let mut bench = Bench { cx, suspicions: Suspicions::default(), delayed: BTreeMap::new() };
        bench.check(0, |_| PowerStatus::On);
        bench.check(2_000, |_| PowerStatus::On);
        // Only the durations of those queries are forgotten by then.
        pass(&mut bench.cx, 600_000);
        bench
    }

    /// Answers the regular checks that are due after this time. Returns how many there were.
    fn check(&mut self, ms: u64, status: impl Fn(&PowerQuery) -> PowerStatus) -> usize {
        pass(&mut self.cx, ms);
        let mut count = 0;
        loop {
            let queries =
                queries_in(output(|out| self.suspicions.check_devices(&self.cx, true, None, out)));
            if queries.is_empty() {
                return count;
            }
            count += queries.len();
            queries.iter().for_each(|query| _ = self.answer(query, status(query)));
        }
    }

    fn defects(&self) -> Vec<String> {
        let all = self.suspicions.sightings(&self.cx).into_iter();
        all.filter(|sighting| sighting.defect.is_some())
            .map(|sighting| format!("{} {}", sighting.device, sighting.target))
            .collect()
    }

    /// Returns the queries that follow.
    fn report(&mut self, silence: Silence) -> Vec<PowerQuery> {
        output(|out| self.suspicions.on_silence(&self.cx, silence, out));
        self.pass(0)
    }

    fn suspect(&mut self, node: NodeId, timeout: u64) -> Vec<PowerQuery> {
        let (length, timeout) = (MS(500), MS(timeout));
        self.report(Silence::Began { node, length, timeout })
    }

    fn hear(&mut self, node: NodeId, length: u64) {
        self.report(Silence::Ended { node, length: MS(length), timeout: MS(3300) });
    }

    fn pass(&mut self, ms: u64) -> Vec<PowerQuery> {
        pass(&mut self.cx, ms);
        let effects = output(|out| {
            self.suspicions.query_devices(&self.cx, &self.delayed, |id| id == "busy", out)
        });
        queries_in(effects)
    }

    /// Returns whether the answer ends the wait.
    fn answer(&mut self, query: &PowerQuery, status: PowerStatus) -> bool {
        let (round, device) = (query.round, &query.device.id);
        let effects = output(|out| self.suspicions.on_status(&self.cx, round, device, status, out));
        effects.effects.iter().any(|effect| matches!(effect, Effect::PresumeDead(_)))
    }
}

#[test]
fn only_off_ends_the_wait_and_other_answers_are_followed_by_another_query() {
    let mut bench = Bench::new(&power("a"));
    let mut queries = bench.suspect(N3, 30_000);
    for status in [PowerStatus::On, PowerStatus::Failed("no route".into())] {
        assert_eq!((queries.len(), queries[0].target.as_str()), (1, "n3"));
        assert!(!bench.answer(&queries[0], status));
        assert!(bench.pass(900).is_empty());
        queries = bench.pass(5_000);
    }
    assert!(bench.answer(&queries[0], PowerStatus::Off));
    assert_eq!(bench.suspicions.searches.wake_at(), None);
}

#[test]
fn off_ends_the_timeout_only_from_a_bmc_a_pdu_or_a_declared_device() {
    let declared: &[_] = &[("pcmk_status_query", "true")];
    for (agent, params, ends_timeout) in [
        ("fence_redfish", &[][..], true),
        ("fence_apc_snmp", &[], true),
        ("fence_bladecenter", &[], true),
        ("fence_virsh", &[], false),
        ("fence_vmware_rest", &[], false),
        ("fence_of_this_site", &[], false),
        ("fence_virsh", declared, true),
    ] {
        let mut bench = Bench::new(&device("a", agent, params));

        let queries = bench.suspect(N3, 10_000);
        let has_ended = queries.iter().any(|query| bench.answer(query, PowerStatus::Off));

        assert_eq!(has_ended, ends_timeout, "{agent} {params:?}");
    }
}

#[test]
fn off_from_a_hypervisor_does_not_stand_in_for_a_bmc_that_fails() {
    let mut bench = Bench::new(&(power("a") + &device("b", "fence_virsh", &[])));

    let queries = bench.suspect(N3, 10_000);

    assert!(!bench.answer(&queries[0], PowerStatus::Failed("no route".into())));
    assert!(!bench.answer(&queries[1], PowerStatus::Off));
}

#[test]
fn off_from_a_hypervisor_ends_a_fencing_delay() {
    let hypervisor = device("a", "fence_virsh", &[]);
    let mut bench = Bench::new(&hypervisor);
    bench.cx = Bench::on(context_after_loss(2, &[]), &hypervisor, "").cx;
    bench.delayed.insert(N3, bench.cx.now.mono + MS(10_000));

    let round = bench.pass(0)[0].round;
    let out = &mut Outbox::default();
    let proven_off = bench.suspicions.on_status(&bench.cx, round, "a", PowerStatus::Off, out);

    assert_eq!(proven_off.map(|proof| proof.node), Some(N3));
}

#[test]
fn an_answer_from_an_earlier_suspicion_proves_nothing() {
    let mut bench = Bench::new(&power("a"));
    let earlier = bench.suspect(N3, 3300);
    bench.hear(N3, 700);
    assert!(bench.suspect(N3, 3300).is_empty(), "the device is still answering");
    assert!(!bench.answer(&earlier[0], PowerStatus::Off));
    let later = bench.pass(0);
    assert!(bench.answer(&later[0], PowerStatus::Off));
}

#[test]
fn every_outlet_of_a_level_must_be_off() {
    let level = "<fencing-level id='l' target='n3' index='1' devices='a,b'/>";
    for (second, is_proof) in [(PowerStatus::On, false), (PowerStatus::Off, true)] {
        let mut bench = Bench::with(&[], &(power("a") + &power("b")), level);
        let queries = bench.suspect(N3, 3300);
        assert!(!bench.answer(&queries[0], PowerStatus::Off));
        assert_eq!(bench.answer(&queries[1], second), is_proof);
    }
}

#[test]
fn off_is_believed_only_from_a_device_that_has_seen_the_node_on_and_while_no_other_says_on() {
    let mut bench = Bench::new(&(power("a") + &power("b")));
    let hosts_it = |query: &PowerQuery| {
        if query.device.id == "a" { PowerStatus::On } else { PowerStatus::Off }
    };
    assert_eq!(bench.check(3_600_000, hosts_it), 4);
    assert_eq!(bench.defects(), ["b n2", "b n3"]);

    for (of_a, of_b, is_proof) in [
        (PowerStatus::Failed("no route".into()), PowerStatus::Off, false),
        (PowerStatus::Off, PowerStatus::On, false),
        (PowerStatus::Off, PowerStatus::Off, true),
    ] {
        bench.pass(60_000);
        let queries = bench.suspect(N3, 3300);
        assert!(!bench.answer(&queries[0], of_a));
        assert_eq!(bench.answer(&queries[1], of_b), is_proof);
        bench.hear(N3, 700);
    }
}

#[test]
fn a_device_with_other_parameters_has_to_see_the_node_again() {
    let mut bench = Bench::new(&power("a"));
    bench.cx.cib.tamper(|cib| cib.find_id_mut("a").unwrap().set_attr("type", "fence_redfish"));

    assert!(bench.suspect(N3, 3300).is_empty());
}

#[test]
fn a_name_that_the_device_does_not_know_is_reported_after_three_failures() {
    let mut bench = Bench::new(&power("a"));
    let answer = |query: &PowerQuery| match query.target.as_str() {
        "n3" => PowerStatus::Failed("no such machine".into()),
        _ => PowerStatus::On,
    };

    let defects = [3_600_000, 5_000, 60_000].map(|pause| {
        bench.check(pause, answer);
        bench.defects().join(", ")
    });

    assert_eq!(defects, ["", "", "a n3"]);
}

#[test]
fn a_node_that_joins_is_asked_about_whatever_the_device_has_done_before() {
    let hang = PowerStatus::TimedOut("no answer".into());
    for earlier in [PowerStatus::On, hang] {
        let mut bench = Bench::new(&power("a"));
        for _ in 0..3 {
            bench.check(3_600_000, |_| earlier.clone());
        }

        bench.suspicions.begin_view(&bench.cx, &View { joined: [N3].into(), ..view(2, 3) });
        let status = |query: &PowerQuery| match query.target.as_str() {
            "n3" => PowerStatus::Off,
            _ => PowerStatus::On,
        };
        bench.check(1_000, status);
        assert!(bench.defects().contains(&"a n3".into()), "{earlier:?}");
        assert_ne!(bench.check(20_000, status), 0, "the answer is confirmed, after {earlier:?}");
    }
}

#[test]
fn a_wrong_secret_is_reported_within_seconds() {
    let mut bench = Bench::new(&power("a"));
    let refuse = |_: &PowerQuery| PowerStatus::Failed("wrong password".into());

    bench.suspicions.on_secret_changed(&bench.cx, "a");
    bench.check(1_000, refuse);
    bench.check(5_000, refuse);

    assert_eq!(bench.defects(), ["a n2", "a n3"]);
}

#[test]
fn a_slow_failure_does_not_make_a_device_count_as_slow() {
    let mut bench = Bench::new(&power("a"));
    let queries = bench.suspect(N3, 3300);
    bench.hear(N3, 700);
    bench.pass(20_000);
    bench.answer(&queries[0], PowerStatus::Failed("no route".into()));

    assert_eq!(bench.suspect(N3, 3300).len(), 1);
}

#[test]
fn a_node_that_was_paused_reports_that_and_does_not_blame_its_peers() {
    let mut bench = Bench::new("");
    bench.report(Silence::Paused { length: MS(16_000), timeout: MS(3300), was_alone: false });
    bench.pass(2_500);
    bench.hear(N3, 2_500);

    let silences =
        bench.suspicions.report(&bench.cx).into_iter().map(|node| node.longest_silence_ms);
    assert_eq!(Vec::from_iter(silences), [16_000, 0, 0]);
}

#[test]
fn some_devices_are_never_asked() {
    for devices in [
        device("a", "fence_ipmilan", &[("pcmk_status_query", "false")]),
        device("a", "fence_ipmilan", &[("pcmk_host_list", "n1 n2")]),
        device("a", "fence_sbd", &[]),
        device("a", "fence_watchdog", &[]),
        device("a", "external/ipmi", &[]),
        power("busy"),
    ] {
        assert!(Bench::new(&devices).suspect(N3, 3300).is_empty(), "{devices}");
    }
}

#[test]
fn nothing_is_asked_where_proof_could_not_be_used() {
    assert!(Bench::with(NO_FENCING, &power("a"), "").suspect(N3, 3300).is_empty());
    assert!(Bench::new(&power("a")).suspect(N3, 600).is_empty(), "the timeout is about to expire");
    let mut alone = Bench::new(&power("a"));
    alone.suspect(N2, 3300);
    assert!(alone.suspect(N3, 3300).is_empty());
}

#[test]
fn a_flapping_link_causes_few_queries() {
    let mut bench = Bench::new(&power("a"));
    let mut queries = 0;
    for _ in 0..100 {
        for query in [bench.suspect(N3, 3300), bench.pass(100)].concat() {
            bench.answer(&query, PowerStatus::On);
            queries += 1;
        }
        bench.hear(N3, 600);
        bench.pass(500);
    }
    assert!((12..=16).contains(&queries), "{queries} in a minute");
}

#[test]
fn a_view_leaves_the_queries_running_and_names_when_the_timeout_would_have_expired() {
    let mut bench = Bench::new(&power("a"));
    let (began, queries) = (bench.cx.now.mono, bench.suspect(N3, 3300));
    assert_eq!(bench.suspicions.begin_view(&bench.cx, &view(2, 2)), [(N3, began + MS(2800))]);
    assert!(bench.pass(0).is_empty());
    let (round, out) = (queries[0].round, &mut Outbox::default());
    let proof = bench.suspicions.on_status(&bench.cx, round, "a", PowerStatus::Off, out).unwrap();
    assert_eq!(proof.node, N3);
}

#[test]
fn a_device_is_not_asked_while_it_is_known_to_answer_too_late() {
    for (status, took, asked_with_longer_timeout) in
        [(PowerStatus::On, 3_500, true), (PowerStatus::TimedOut("killed".into()), 100, false)]
    {
        let mut bench = Bench::new(&power("a"));
        let queries = bench.suspect(N3, 3300);
        bench.hear(N3, 700);
        bench.pass(took);
        bench.answer(&queries[0], status);
        assert!(bench.suspect(N3, 3300).is_empty());
        let queries = bench.suspect(N3, 30_000);
        assert_eq!(!queries.is_empty(), asked_with_longer_timeout);
        bench.hear(N3, 700);
        queries.iter().for_each(|query| _ = bench.answer(query, PowerStatus::On));
        bench.pass(600_000);
        assert_eq!(bench.suspect(N3, 3300).len(), 1, "the device may have been repaired");
    }
}

#[test]
fn a_device_whose_monitor_is_too_slow_is_not_asked() {
    for (took, queries) in [(3_500, 0), (500, 1)] {
        let mut bench = Bench::new(&power("a"));
        let history = format!(
            "<lrm><lrm_resources><lrm_resource id='a'><lrm_rsc_op id='a_last_0' operation='start' \
             rc-code='0' op-status='0' interval='0' exec-time='{took}'/></lrm_resource></lrm_resources></lrm>"
        );
        bench.cx.cib.tamper(|cib| {
            let state = cib.child_or_insert("status").child_or_insert("node_state");
            *state.child_or_insert("lrm") = parse(&history).unwrap();
        });
        assert_eq!(bench.suspect(N3, 3300).len(), queries, "{took} ms");
    }
}

#[test]
fn an_absent_node_is_asked_about_during_a_fencing_delay() {
    let mut bench = Bench::new(&power("a"));
    let mut alone = Bench::on(context_after_loss(1, &[]), &power("a"), "");
    alone.delayed.insert(N3, alone.cx.now.mono + MS(10_000));
    assert!(alone.pass(0).is_empty(), "its device has never seen n3 on");

    bench.cx = alone.cx;
    assert!(bench.pass(0).is_empty());
    bench.delayed.insert(N3, bench.cx.now.mono + MS(10_000));
    let queries = bench.pass(0);
    assert!(!bench.answer(&queries[0], PowerStatus::Off), "the ring is not waiting");
    bench.delayed.clear();
    assert!(bench.pass(60_000).is_empty());
}

#[test]
fn a_revised_silence_moves_the_timeout_and_keeps_the_query() {
    let mut bench = Bench::new(&power("a"));
    let (began, queries) = (bench.cx.now.mono, bench.suspect(N3, 3300));
    assert!(bench.report(Silence::Revised { node: N3, remaining: MS(3100) }).is_empty());
    assert!(bench.answer(&queries[0], PowerStatus::Off));
    let early = bench.suspicions.begin_view(&bench.cx, &view(2, 2));
    assert_eq!(early, [(N3, began + MS(3100))]);
}

#[test]
fn the_longest_silence_is_reported_for_a_day() {
    let mut bench = Bench::new("");
    let mut after = |hours: u64, length: u64| {
        bench.pass(hours * 3_600_000);
        bench.suspect(N3, 3300);
        bench.hear(N3, length);
        let report = bench.suspicions.report(&bench.cx).remove(2);
        (report.count, report.longest_silence_ms)
    };
    assert_eq!([after(0, 2500), after(20, 900), after(5, 600)], [(1, 2500), (2, 2500), (3, 900)]);
}
