//! Consoles on a simulated vault.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use crm_messaging::config::AuthKey;
use serde_json::json;
use tempfile::{TempDir, tempdir};

use super::*;

#[derive(Default)]
struct Daemons {
    records: Records,
    key: u8,
    lack_quorum: bool,
    writes: usize,
}

type Shared = Arc<Mutex<Daemons>>;

impl Vault for Shared {
    fn read(&self, name: &str) -> Option<String> {
        lock(self).records.get(name)?.clone()
    }

    fn all(&self) -> Records {
        lock(self).records.clone()
    }

    fn write(&self, name: &str, value: Option<&str>) -> std::result::Result<(), String> {
        let mut daemons = lock(self);
        if daemons.lack_quorum {
            return Err("no quorum".into());
        }
        daemons.writes += 1;
        daemons.records.insert(name.into(), value.map(str::to_string));
        Ok(())
    }

    fn cluster_key(&self) -> std::result::Result<AuthKey, String> {
        Ok(AuthKey::new(vec![lock(self).key; 32]).unwrap())
    }
}

fn cluster() -> (Shared, [TempDir; 2]) {
    (Shared::default(), [tempdir().unwrap(), tempdir().unwrap()])
}

fn console(daemons: &Shared, directory: &TempDir) -> Tokens {
    Tokens::open(directory.path(), Some(Box::new(daemons.clone()))).unwrap()
}

fn owner() -> Account {
    Account { name: "token-owner".into(), uid: 4711 }
}

fn create(tokens: &Tokens, lifetime_s: Option<u64>) -> Result<Created> {
    tokens.create("root", &owner(), &Wanted { name: "ci".into(), read_only: true, lifetime_s }, 100)
}

#[test]
fn tokens_survive_a_restart_as_digests_until_their_owner_revokes_them() {
    let directory = tempdir().unwrap();
    let open = || Tokens::open(directory.path(), None).unwrap();
    let secret = create(&open(), None).unwrap().secret;
    for file in directory.path().read_dir().unwrap().flatten() {
        assert!(!std::fs::read_to_string(file.path()).unwrap().contains(&secret));
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
    }
    assert!(open().revoke("ci", "another-user", 100).is_err());
    assert_eq!(open().find(&secret, 100), Ok((owner(), true)));
    assert_eq!(open().revoke("ci", "token-owner", 100), Ok(None));
    assert!(open().find(&secret, 100).is_err());
}

#[test]
fn another_node_accepts_a_token_reports_its_use_and_revokes_it() {
    let (daemons, directories) = cluster();
    let [a, b] = directories.each_ref().map(|it| console(&daemons, it));
    let Created { secret, warning, .. } = create(&a, None).unwrap();
    assert_eq!((b.find(&secret, 200), warning), (Ok((owner(), true)), None));
    assert_eq!(a.visible_to("root")[0].last_used, None);
    b.record_use(&secret, 200);
    b.synchronize(200).unwrap();
    assert_eq!(a.visible_to("root")[0].last_used, Some(200));
    let writes = lock(&daemons).writes;
    [&a, &b].map(|node| node.synchronize(300)).into_iter().for_each(|it| it.unwrap());
    assert_eq!(lock(&daemons).writes, writes, "idle consoles write nothing");
    assert_eq!(b.revoke("ci", "root", 300), Ok(None));
    assert!(a.find(&secret, 300).is_err());
}

#[test]
fn a_token_expires_and_later_leaves_the_list() {
    let (daemons, [directory, _]) = cluster();
    let tokens = console(&daemons, &directory);
    assert!(create(&tokens, Some(0)).is_err() && create(&tokens, Some(u64::MAX)).is_err());
    let secret = create(&tokens, Some(50)).unwrap().secret;
    assert!(tokens.find(&secret, 149).is_ok());
    assert!(tokens.find(&secret, 150).unwrap_err().to_string().contains("expired"));
    for (now, listed) in [(151, 1), (31 * 24 * 3600, 0)] {
        tokens.synchronize(now).unwrap();
        assert_eq!(tokens.visible_to("root").len(), listed);
    }
}

#[test]
fn changes_without_quorum_apply_here_at_once_and_elsewhere_later() {
    let (daemons, [first, second]) = cluster();
    let (a, b) = (|| console(&daemons, &first), console(&daemons, &second));
    let set_quorum = |has: bool| lock(&daemons).lack_quorum = !has;
    set_quorum(false);
    let Created { secret, warning, .. } = create(&a(), None).unwrap();
    let accepted = || [&a(), &b].map(|node| node.find(&secret, 100).is_ok());
    assert!(warning.unwrap().ends_with("no quorum"));
    assert_eq!(accepted(), [true, false]);
    set_quorum(true);
    a().synchronize(100).unwrap();
    assert_eq!(accepted(), [true, true]);
    set_quorum(false);
    assert!(a().revoke("ci", "root", 100).unwrap().is_some());
    assert_eq!(accepted(), [false, true]);
    set_quorum(true);
    a().synchronize(100).unwrap();
    assert_eq!(accepted(), [false, false]);
}

#[test]
fn a_node_that_starts_after_a_key_rotation_accepts_earlier_tokens() {
    let (daemons, directories) = cluster();
    let [a, b] = directories.each_ref().map(|it| console(&daemons, it));
    let secret = create(&a, None).unwrap().secret;
    lock(&daemons).key = 1;
    assert!(a.find(&secret, 100).is_ok());
    a.synchronize(100).unwrap();
    assert!(b.find(&secret, 100).is_ok());
}

#[test]
fn records_that_were_not_signed_in_this_cluster_are_ignored() {
    let (daemons, [first, second]) = cluster();
    let foreign = Shared::new(Daemons { key: 9, ..Daemons::default() }.into());
    let forged = create(&console(&foreign, &second), None).unwrap().secret;
    let tokens = console(&daemons, &first);
    let changed = create(&tokens, None).unwrap().secret;
    for record in lock(&daemons).records.values_mut().flatten() {
        *record = record.replace("token-owner", "root");
    }
    lock(&daemons).records.extend(foreign.all());
    assert!(tokens.find(&forged, 100).is_err() && tokens.find(&changed, 100).is_err());
    assert!(tokens.visible_to("root").is_empty());
}

#[test]
fn a_token_of_release_0_2_is_shared_and_stays_revoked() {
    let (daemons, [first, second]) = cluster();
    let old = json!([{ "name": "ci", "user": users::own(), "read_only": false, "created": 1, "sha256": digest("crm_old") }]);
    let start_with_old_file = || {
        std::fs::write(first.path().join("tokens.json"), old.to_string()).unwrap();
        let tokens = console(&daemons, &first);
        tokens.synchronize(100).unwrap();
        tokens
    };
    let other = console(&daemons, &second);
    for node in [&start_with_old_file(), &other] {
        assert_eq!(node.find("crm_old", 100), Ok((Account::named(users::own()).unwrap(), false)));
    }
    other.revoke("ci", "root", 100).unwrap();
    assert!(start_with_old_file().find("crm_old", 100).is_err());
}

#[test]
fn a_name_can_be_used_once_on_each_node_and_is_revoked_as_a_whole() {
    let (daemons, directories) = cluster();
    let [a, b] = directories.each_ref().map(|it| console(&daemons, it));
    let made = [&a, &b].map(|node| create(node, None).unwrap());
    assert_eq!(made.each_ref().map(|it| it.warning.is_some()), [false, true]);
    assert!(matches!(create(&a, None), Err(Refusal::Exists(_))));
    a.revoke("ci", "root", 100).unwrap();
    assert!(made.iter().all(|it| b.find(&it.secret, 100).is_err()));
}
