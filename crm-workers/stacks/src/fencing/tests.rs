use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event;

use super::*;

const FIRST: &str = "00112233-4455-6677-8899-aabbccddeeff";
const SECOND: &str = "10112233-4455-6677-8899-aabbccddeeff";
const FOREIGN: &str = "20112233-4455-6677-8899-aabbccddeeff";

fn read(values: &[(&str, &str)]) -> Result<Values, String> {
    let values = values.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    let mut request = Request::new(wizard().unwrap(), values.collect()).unwrap();
    request.members = vec!["n1".into(), "n2".into()];
    Values::read(&request)
}

fn identities(uuids: &[&str]) -> Identities {
    let named = ["n1", "n2"].into_iter().zip(uuids);
    let reported = named.map(|(node, uuid)| (node.to_owned(), Uuid::parse(uuid).unwrap()));
    identity::distinct(&reported.collect())
}

fn machine(outlet: &str, name: &str, uuid: &str) -> Machine {
    let outlet = outlet.into();
    let name = name.into();
    Machine { outlet, name, uuid: Uuid::parse(uuid), is_on: true, parameters: Vec::new() }
}

/// The outlet that is chosen for n1 on a hypervisor, or the error.
fn choose(machines: &[Machine], uuids: &[&str], given: Option<&str>, is_forced: bool) -> String {
    let target = Target { node: "n1", given, identities: &identities(uuids) };
    let chosen = target.select(machines, false).and_then(|machine| {
        target.verify(machine, is_forced)?;
        Ok(machine.outlet.clone())
    });
    chosen.unwrap_or_else(|message| message.text)
}

#[test]
fn a_uuid_matches_in_each_byte_order_and_a_placeholder_is_none() {
    let own = Uuid::parse(FIRST).unwrap();
    for same in [
        "33221100-5544-7766-8899-AABBCCDDEEFF",
        " ff ee dd cc bb aa 99 88 77 66 55 44 33 22 11 00\n",
    ] {
        assert!(own.matches(Uuid::parse(same).unwrap()), "{same}");
    }
    assert!(!own.matches(Uuid::parse(SECOND).unwrap()));

    for none in ["", "0011", &"0".repeat(32), &"f".repeat(32)] {
        assert_eq!(Uuid::parse(none), None, "{none}");
    }
    assert!(identities(&[FIRST, FIRST]).is_empty());
}

#[test]
fn the_uuid_decides_before_the_name() {
    let machines = [machine("7", "n1", FOREIGN), machine("8", "web-a", FIRST)];
    assert_eq!(choose(&machines, &[FIRST, SECOND], None, false), "8");
    assert_eq!(choose(&machines, &[], None, false), "7");
    assert_eq!(choose(&machines, &[], Some("web-a"), false), "8");
    assert!(choose(&machines[1..], &[], None, false).starts_with("no machine"));
}

#[test]
fn force_accepts_an_unknown_uuid_but_not_another_node_or_a_stopped_machine() {
    let stopped = Machine { is_on: false, ..machine("9", "old", "") };
    let machines = [machine("7", "other", FOREIGN), machine("8", "peer", SECOND), stopped];
    let given = |outlet, is_forced| choose(&machines, &[FIRST, SECOND], Some(outlet), is_forced);

    assert_eq!(given("7", false), "the machine other (7) is not n1: it has another UUID");
    assert_eq!(given("7", true), "7");
    assert_eq!(given("8", true), "the machine peer (8) is n2, not n1");
    assert_eq!(given("9", true), "the machine old (9) is off, so it is not n1");
}

#[test]
fn an_outlet_must_select_one_machine() {
    let namesakes = [machine("web", "web", FOREIGN), machine("web", "web", FIRST)];
    for machines in [&namesakes[..], &[machine("a,b", "a,b", FIRST)]] {
        assert!(choose(machines, &[FIRST], None, false).contains("for another machine"));
    }
}

#[test]
fn wrong_values_are_refused() {
    for (platform, address, expected) in [
        ("ipmi", "bmc", "expected NODE=bmc"),
        ("ipmi", "n1=bmc", "add n2=HOST"),
        ("ipmi", "n1=a n3=b", "there is no node n3"),
        ("ipmi", "n1=a n1=b", "n1 is named twice"),
        ("proxmox", "https://pve", "expected a host name"),
        ("proxmox", "a b", "expected a host name"),
        ("proxmox", "-a", "expected a host name"),
        ("libvirt", "kvm", "needs key=PATH"),
    ] {
        let error =
            read(&[("platform", platform), ("address", address), ("user", "u")]).unwrap_err();
        assert!(error.contains(expected), "{address}: {error}");
    }
}

#[test]
fn the_delay_is_twice_the_last_fencing_without_its_own_delay() {
    let values = read(&[("platform", "vsphere"), ("address", "vc"), ("user", "u")]).unwrap();
    let devices = [Device::new(&values, "n2", &values.endpoints["n2"], &machine("a", "a", ""))];
    let event = |code, device: &str, time_ms, duration_ms| Event {
        resource: device.into(),
        time_ms,
        duration_ms,
        ..Event::new(code, "n2", String::new())
    };
    let events = [
        event(Code::FencingOrdered, "fence-n2", 1_000, 10_000),
        event(Code::Fenced, "", 15_200, 0),
        event(Code::FencingOrdered, "other", 20_000, 0),
        event(Code::Fenced, "", 90_000, 0),
    ];

    let measured = delay::measured(&events, &devices);
    assert_eq!(measured, Some(Duration::from_millis(4_200)));
    assert_eq!(delay::after(measured), Duration::from_secs(9));
    assert_eq!(delay::after(Some(Duration::from_millis(100))), Duration::from_secs(5));
    assert_eq!(delay::measured(&events[1..], &devices), None);

    // A member loses its power after 4 s, and the failure timeout of 15 s passes before the record.
    let of_member = [
        event(Code::FencingOrdered, "fence-n2", 1_000, 0),
        event(Code::Suspected, "", 5_500, 500),
        event(Code::Fenced, "", 20_000, 0),
    ];
    assert_eq!(delay::measured(&of_member, &devices), Some(Duration::from_secs(4)));
}
