use std::os::unix::fs::PermissionsExt as _;

use crm_api::proto::{Member, StateReply};
use crm_core::cib::parse;

use super::*;

const DATABASE: &str = "<primitive id='db' class='ocf' provider='crm' type='mysql'/>";
const BAN: &str =
    "<rsc_location id='drbd-fence-by-handler-r0' rsc='db' node='n1' score='-INFINITY'/>";

fn pair(name: &str, value: &str) -> String {
    format!("<nvpair id='p-{name}' name='{name}' value='{value}'/>")
}

fn cib(properties: &str, nodes: &str, resources: &str, constraints: &str) -> Element {
    parse(&format!(
        "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='1' num_updates='0'><configuration><crm_config>\
         <cluster_property_set id='options'>{properties}</cluster_property_set></crm_config><nodes>{nodes}</nodes>\
         <resources>{resources}</resources><constraints>{constraints}</constraints></configuration></cib>"
    ))
    .unwrap()
}

fn backup(cib: Element) -> Backup {
    let conf = "nodelist {\nnode {\nnodeid: 1\nname: n1\nring0_addr: 192.0.2.1\n}\n}\n";
    Backup {
        time: 7,
        conf: ClusterConf::parse("cluster.conf", conf).unwrap(),
        key: AuthKey::new((0..=255).collect()).unwrap(),
        witness: Some(b"certificate".to_vec()),
        remote_key: None,
        cib,
        secrets: [(("db".into(), "password".into()), Hidden("sé\"c\nret".into()))].into(),
    }
}

/// The XML of a restore onto a cluster of n1 and n2.
fn restored(saved: Element, current: &Element) -> String {
    let members = ["n1", "n2"].map(|name| Member { name: name.into(), ..Member::default() });
    let state = StateReply { members: members.into(), ..StateReply::default() };
    backup(saved).onto(current, &state).0.root().to_pretty()
}

#[test]
fn the_file_is_private_complete_and_replaces_only_a_backup() {
    let directory = tempfile::tempdir().unwrap();
    let (path, saved) = (directory.path().join("backup"), backup(cib("", "", DATABASE, "")));
    saved.write(&path).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    saved.write(&path).unwrap();
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let read = Backup::read(&path).unwrap();
    assert_eq!((read.key.bytes(), read.conf.text()), (saved.key.bytes(), saved.conf.text()));
    assert_eq!((read.cib, read.secrets), (saved.cib.clone(), saved.secrets.clone()));
    assert_eq!((read.time, read.witness, read.remote_key), (7, saved.witness.clone(), None));

    std::fs::write(&path, "notes").unwrap();
    assert!(saved.write(&path).is_err() && saved.write(directory.path()).is_err());
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "notes");
}

#[test]
fn damaged_and_invalid_backups_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    backup(cib("", "", DATABASE, "")).write(&path).unwrap();
    let whole = std::fs::read_to_string(&path).unwrap();

    let mut invalid = backup(cib("", "", "", BAN));
    assert!(invalid.write(&path).unwrap_err().to_string().contains("its CIB is invalid"));
    invalid.cib = cib("", "", "", "");
    invalid.secrets.insert(("..".into(), "password".into()), Hidden("x".into()));
    assert!(invalid.write(&path).unwrap_err().to_string().contains("invalid secret"));
    assert_eq!(std::fs::read_to_string(&path).unwrap(), whole);

    for (text, reason) in [
        (whole[..whole.len() - 1].to_owned(), "checksum"),
        (whole[..20].to_owned(), "checksum"),
        (whole.replace("mysql", "pgsql"), "checksum"),
        (whole.replace("crm-backup 1", "crm-backup 2"), "newer release"),
        (String::new(), "was not written by"),
    ] {
        std::fs::write(&path, text).unwrap();
        let error = Backup::read(&path).err().unwrap().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn records_are_neither_rewound_nor_removed_nor_revived() {
    let with =
        |primary: &str, resources, ban| cib(&pair("db-primary", primary), "", resources, ban);
    let xml = restored(with("old", DATABASE, ""), &with("new", DATABASE, BAN));
    assert!(xml.contains("\"new\"") && !xml.contains("\"old\"") && xml.contains("by-handler"));
    let xml = restored(with("old", DATABASE, BAN), &cib("", "", DATABASE, ""));
    assert!(!xml.contains("db-primary") && !xml.contains("by-handler"), "{xml}");

    // The resource was deleted, and its record is still there.
    let (saved, left) = (with("old", DATABASE, ""), with("new", "", ""));
    assert!(!backup(saved.clone()).finds_empty(&left));
    assert!(backup(saved.clone()).finds_empty(&cib(&pair("batch-limit", "1"), "", "", "")));
    let xml = restored(saved, &left);
    assert!(xml.contains("\"new\"") && xml.contains("mysql"), "{xml}");
}

#[test]
fn members_and_holds_are_those_of_the_running_cluster() {
    let node = |id: u32, name: &str, pairs: &str| {
        format!(
            "<node id='{id}' uname='{name}'><instance_attributes id='a{name}'>{pairs}</instance_attributes></node>"
        )
    };
    let nodes = node(1, "n1", &(pair("rack", "7") + &pair("standby", "on"))) + &node(2, "gone", "");
    let saved = cib("", &nodes, DATABASE, "");
    let nodes = node(5, "n1", "") + &node(2, "n2", "");
    let xml = restored(saved, &cib(&pair("maintenance-mode", "true"), &nodes, DATABASE, ""));
    for kept in [r#"id="5" uname="n1""#, r#"id="2" uname="n2""#, "rack", "maintenance-mode"] {
        assert!(xml.contains(kept), "{kept}: {xml}");
    }
    assert!(!xml.contains("gone") && !xml.contains("standby"), "{xml}");
}

#[test]
fn a_reference_without_its_secret_is_found() {
    let pairs = pair("password", REFERENCE) + &pair("token", REFERENCE);
    let set = format!("><instance_attributes id='a'>{pairs}</instance_attributes></primitive>");
    let saved = backup(cib("", "", &DATABASE.replace("/>", &set), ""));
    assert_eq!(saved.missing_secrets(), ["token of db"]);
}
