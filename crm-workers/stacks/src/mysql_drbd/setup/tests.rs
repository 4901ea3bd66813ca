use crm_api::task::database::{FileSystem, StoredDatabase, VolumeCopy};
use crm_api::task::host::Address;
use crm_drbd::definition::{Definition, Host};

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
    store(&mut node).database.server.directory = "/var/lib/mysql".into();
    store(&mut node).database.server.defaults =
        "--log-bin=OFF --sync-binlog=0 --innodb-flush-log-at-trx-commit=1".into();
    store(&mut node).database.is_mariadb = true;
    node
}

fn request(values: &str) -> Request {
    let values = format!("disk=/dev/sdb ip=192.0.2.120 drbd_resource=r0 {values}");
    let mut request = Request::parse(include_str!("../mysql-drbd.wizard"), &values);
    request.members = vec!["n1".into(), "n2".into()];
    request
}

/// The plan and the statements for a pair whose nodes have both been changed.
fn planned_for_both(values: &str, change: impl Fn(&mut Node)) -> Result<String, String> {
    let mut request = request(values);
    let mut nodes = [node(1), node(2)];
    nodes.iter_mut().for_each(change);

    let plan = decide::plan(&mut request, &nodes, 7)?;
    Ok(format!("{plan}{}", request.expand().ok().unwrap().configuration))
}

/// The same if only the second node has been changed.
fn planned(values: &str, change: impl Fn(&mut Node)) -> Result<String, String> {
    planned_for_both(values, |node| {
        if node.name == "n2" {
            change(node);
        }
    })
}

#[track_caller]
fn assert_words(text: &str, present: &[&str], absent: &[&str]) {
    for words in present {
        assert!(text.contains(words), "'{words}' is missing in:\n{text}");
    }
    for words in absent {
        assert!(!text.contains(words), "'{words}' is in:\n{text}");
    }
}

fn definition() -> Definition {
    let host = |number| Host {
        name: format!("n{number}"),
        disks: vec!["/dev/sdb".into()],
        address: Some(([192, 0, 2, number], 7789).into()),
    };
    Definition {
        name: "r0".into(),
        hosts: vec![host(1), host(2)],
        minors: vec![0],
        ..Definition::default()
    }
}

fn with_local_database(node: &mut Node) {
    store(node).database.local_schemas = vec!["old".into()];
    store(node).database.local_bytes = Some(5);
}

fn with_surviving_disk(node: &mut Node) {
    let database = Some(StoredDatabase { schemas: vec!["shop".into()], owner: 0 });
    let found = FileSystem { fstype: "xfs".into(), free_bytes: 10, database, other_file: None };
    store(node).copy = Some(VolumeCopy::Formatted(found));
    store(node).disk.content = Some("drbd, xfs".into());
    store(node).disk.has_metadata = true;
}

fn with_removed_stack(node: &mut Node) {
    with_local_database(node);
    with_surviving_disk(node);
    store(node).disk.drbd_resource = Some("r0".into());
    node.drbd.text = Some(format!("{}\n# edited", layout::HEADER));
    node.drbd.definitions = vec![definition()];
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
fn the_database_on_the_volume_is_replaced_only_on_request() {
    for values in ["", "from=n1", "from=none", "from=n1 erase=true"] {
        assert_words(
            &planned_for_both(values, with_removed_stack).unwrap(),
            &["volume (shop) is kept", "of n1 (old) is NOT copied", "fstype=xfs", "restore=true"],
            &[": copy", ": create", ": write", "ERASE", "synchronization"],
        );
    }

    let plan = planned_for_both("from=n1 data=replace", with_removed_stack).unwrap();
    assert_words(&plan, &["n1: copy", "renamed to data.before-7", "(shop) is REPLACED"], &["kept"]);
}

#[test]
fn doubts_about_the_data_are_refused() {
    fn copy(node: &mut Node, copy: VolumeCopy) {
        store(node).copy = Some(copy);
    }
    fn files(name: Option<&str>) -> VolumeCopy {
        VolumeCopy::Formatted(FileSystem {
            other_file: name.map(Into::into),
            ..FileSystem::default()
        })
    }

    type Change = fn(&mut Node);
    let cases: [(&str, Change, &str); 8] = [
        ("from=n1", |node| store(node).database.server.is_running = true, "add data=keep"),
        ("", |node| copy(node, VolumeCopy::Inconsistent), "no node has a complete one"),
        ("", |node| copy(node, VolumeCopy::Unreadable("I/O error".into())), "cannot tell"),
        ("", |node| copy(node, files(Some("ibdata1"))), "has files (ibdata1)"),
        ("data=keep", |node| copy(node, files(None)), "no disk has a database"),
        ("", |node| store(node).database.owner = (9, 9), "usermod -u 0"),
        ("fstype=ext4", |_| (), "has xfs"),
        ("from=n1 data=replace", |node| store(node).database.local_bytes = Some(11), "not fit"),
    ];
    for (values, change, words) in cases {
        let outcome = planned_for_both(values, |node| {
            with_removed_stack(node);
            change(node);
        });
        assert_words(&outcome.unwrap_err(), &[words], &[]);
    }
}

#[test]
fn a_surviving_disk_is_used_or_erased_as_requested() {
    assert_words(&planned("", with_surviving_disk).unwrap_err(), &["shop", "data=keep"], &[]);
    assert_words(
        &planned("data=keep erase=true", with_surviving_disk).unwrap(),
        &[". n1: create DRBD's metadata", "of n1 is overwritten with the copy of n2"],
        &["ERASE", "synchronization", "file system"],
    );
    assert_words(
        &planned("erase=true", with_surviving_disk).unwrap(),
        &["shop) is DESTROYED", "start the first synchronization"],
        &["skip the"],
    );
    assert_words(&planned("", |_| ()).unwrap(), &["skip the first synchronization"], &[]);
}

#[test]
fn a_file_with_another_layout_is_saved() {
    let plan = planned_for_both("drbd_port=7800", with_removed_stack).unwrap();
    assert_words(&plan, &["1. n1: write /etc/drbd.d/r0.res.before-7", "of n2 is replaced"], &[]);
}

#[test]
fn files_for_a_recovery_are_relocated_or_refused() {
    let with = |options: &'static str| {
        move |node: &mut Node| store(node).database.server.configured = options.into()
    };

    let plan = planned_for_both("", with("--log-bin=/var/log/mysql/bin.log --socket=/run/s"));
    assert_words(&plan.unwrap(), &["--log-bin=bin.log --sync-binlog=1", "/run/s"], &["can lose"]);
    let plan = planned_for_both("", with("--log-bin=bin --sync-binlog=0"));
    assert_words(&plan.unwrap(), &["n2 has sync_binlog=0"], &["--sync-binlog", "--log-bin"]);

    for (values, options, words) in [
        (
            "",
            "--innodb-data-home-dir=/var/lib/mysql",
            "innodb_data_home_dir=/var/lib/mysql is outside",
        ),
        ("", "--log-bin=n2-bin", "log_bin=n2-bin on n2, but the default paths on n1"),
        ("options=--relay-log=/logs/relay", "", "relay_log=/logs/relay is outside"),
        ("options=--datadir=/srv/mysql/other", "", "remove --datadir"),
    ] {
        assert_words(&planned(values, with(options)).unwrap_err(), &[words], &[]);
    }
}

#[test]
fn only_the_whole_database_in_use_is_moved_in() {
    let moved = |change: fn(&mut Store)| {
        planned("from=n2", |node| {
            with_local_database(node);
            change(store(node));
        })
    };

    let plan = moved(|store| store.database.server.directory = "/data/mysql".into());
    assert_words(&plan.unwrap(), &["n2: copy /data/mysql"], &[]);
    let error = moved(|store| store.database.server.other_directory = Some("/data/mysql".into()));
    assert_words(&error.unwrap_err(), &["uses /data/mysql", "source=PATH"], &[]);
    let error =
        moved(|store| store.database.server.in_use = "--innodb-undo-directory=/undo".into());
    assert_words(&error.unwrap_err(), &["would not be copied"], &[]);
    let error = moved(|store| store.database.server.external_table = Some("t.isl".into()));
    assert_words(&error.unwrap_err(), &["DATA DIRECTORY"], &[]);
}

#[test]
fn other_values_than_those_of_the_existing_resource_are_found() {
    let compare = |values| decide::differences(&request(values), &definition()).unwrap();

    assert_eq!(compare("nodes=all network=192.0.2.0/24 drbd_port=7789 from=n1 data=keep"), [""; 0]);
    for (values, words) in [
        ("disk=/dev/sdc", "r0 uses /dev/sdb on n1"),
        ("network=198.51.100.0/24", "r0 uses 192.0.2.1:7789"),
        ("drbd_port=7790", "r0 uses 192.0.2.1:7789"),
        ("nodes=n1", "n2 has a copy"),
        ("diskless=n2", "n2 is no diskless node"),
        ("data=replace", "does not apply"),
    ] {
        assert_words(&compare(values)[0], &[words], &[]);
    }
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

#[test]
fn only_a_new_mysql_database_needs_a_password_for_root() {
    let reminder = |is_mariadb| {
        let mut nodes = [node(1), node(2)];
        nodes.iter_mut().for_each(|node| store(node).database.is_mariadb = is_mariadb);
        decide::plan(&mut request(""), &nodes, 7).unwrap().reminder
    };

    assert!(reminder(false).unwrap().contains("NO PASSWORD"));
    assert_eq!(reminder(true), None);
}
