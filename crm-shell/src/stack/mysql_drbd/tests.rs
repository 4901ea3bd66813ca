use crm_api::task::host::{Address, DiskFacts};
use crm_drbd::definition::Definition;

use super::*;

fn node(number: u8) -> Node {
    let (name, ip) = (format!("n{number}"), [192, 0, 2, number].into());
    let mut node = Node { name: name.clone(), ring: vec![ip], ..Node::default() };
    node.host.host_name = name;
    node.host.addresses.push(Address { interface: "eth0".into(), ip, prefix: 24 });
    node.host.active_units = vec!["mariadb.service".into(), "drbd.service".into()];
    (node.drbd.version, node.drbd.handlers, node.drbd.has_links) = (8, Some("/lib".into()), true);
    node.store = Some(Store {
        path: "/dev/sdb".into(),
        disk: DiskFacts { bytes: 1000, ..Default::default() },
        ..Store::default()
    });
    node
}

/// The plan for a pair whose second node has been changed.
fn planned(values: &str, change: impl Fn(&mut Node)) -> Result<String, String> {
    let values = format!("disk=/dev/sdb ip=192.0.2.120 drbd_resource=r0 {values}");
    let values = values
        .split(' ')
        .filter_map(|it| it.split_once('='))
        .map(|(name, value)| (name.into(), value.into()));
    let wizard = crm_language::wizard::read("w", include_str!("../mysql-drbd.wizard")).unwrap();
    let mut nodes = [node(1), node(2)];
    change(&mut nodes[1]);
    decide::plan(&mut Request::new(wizard, values.collect()).ok().unwrap(), &nodes)
        .map(|plan| plan.to_string())
}

fn store(node: &mut Node) -> &mut Store {
    node.store.as_mut().unwrap()
}

#[test]
fn data_is_erased_only_on_request_and_never_by_a_repeated_command() {
    assert!(!planned("erase=true", |_| ()).unwrap().contains("ERASE"));
    let used = |node: &mut Node| {
        (store(node).disk.content, store(node).disk.has_metadata) = (Some("ext4".into()), true)
    };
    assert!(planned("", used).unwrap_err().starts_with("n2: /dev/sdb has data (ext4)"));
    assert!(planned("erase=true", used).unwrap().contains("1. n2: ERASE /dev/sdb"));
    let repeated = planned("erase=true", |node| {
        used(node);
        (store(node).disk.drbd_resource, node.drbd.text) =
            (Some("r0".into()), Some(layout::HEADER.into()));
    });
    let repeated = repeated.unwrap();
    assert!(
        !repeated.contains("ERASE") && repeated.contains(". n1: create DRBD's metadata"),
        "{repeated}"
    );
}

#[test]
fn an_existing_database_is_stopped_only_on_request_and_as_late_as_possible() {
    let shop = |node: &mut Node| {
        (store(node).database.local_schemas, store(node).database.local_bytes) =
            (vec!["shop".into()], Some(5))
    };
    assert!(planned("", shop).unwrap_err().contains("add from=n2"));
    assert!(
        planned("from=none", shop)
            .unwrap()
            .contains("n1: create an empty database in /srv/mysql/data")
    );
    let plan = planned("from=n2", shop).unwrap();
    assert!(
        plan.contains("6. n1, n2: stop mariadb.service\n  7. n2: copy /var/lib/mysql"),
        "{plan}"
    );
}

#[test]
fn the_device_and_the_port_are_free_on_all_nodes() {
    let other = Definition { minors: vec![0], ports: vec![7789], ..Definition::default() };
    let plan = planned("", |node| node.drbd.definitions.push(other.clone())).unwrap();
    assert!(plan.contains("/dev/drbd1 mirrors") && plan.contains("192.0.2.1:7790"), "{plan}");
}

#[test]
fn mistakes_are_named() {
    type Change = fn(&mut Node);
    let cases: [(&str, Change, &str); 10] = [
        ("erase=true", |it| store(it).disk.is_busy = true, "is in use"),
        ("erase=true", |it| store(it).disk.drbd_resource = Some("r1".into()), "resource r1"),
        ("", |it| store(it).database.owner = (1, 1), "other IDs on n2"),
        ("", |it| store(it).database.series = "11.8".into(), "version 11.8 on n2"),
        ("", |it| it.drbd.text = Some("resource r0".into()), "hand-written"),
        ("", |it| it.host.host_name = "n2.example".into(), "host name"),
        ("from=n2", |it| store(it).database.local_bytes = Some(950), "does not fit"),
        ("ip=192.0.2.2", |_| (), "n2 has the address"),
        ("ip=198.51.100.1", |_| (), "no matching interface"),
        ("network=198.51.100.0/24", |_| (), "no address in"),
    ];
    for (values, change, words) in cases {
        let error = planned(values, change).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}
