use std::path::Path;
use std::sync::mpsc::channel;

use crm_core::cib::{Element, Patch};
use crm_messaging::proto::peer::Commit;

use super::recover::recover;
use crm_messaging::group::NodeId;

use super::*;
use crate::controller::replica::{Chain, Replica};
use crate::replication::NO_ERA;

/// What is reported of a configuration before any era.
fn durable(version: Version) -> Result<Durable, String> {
    Ok(Durable { era: NO_ERA, version, away: [].into(), ticket_stamp: 0, leases: Vec::new() })
}

fn commit(replica: &mut Replica, id: &str) -> LogEntry {
    let mut new = replica.cib().clone();
    new.at_mut(&["configuration", "resources"])
        .unwrap()
        .push(Element::new("primitive").with("id", id).with("class", "lsb").with("type", "x"));
    let v = replica.version();
    let patch = Patch::between(replica.cib(), &new).to_xml(v, v.next_epoch());
    let commit = Commit {
        admin_epoch: v.admin_epoch,
        epoch: v.epoch,
        patch,
        author: "root".into(),
        command: "test".into(),
        ..Commit::default()
    };
    replica.commit(&commit, "n1").unwrap()
}

/// Commits `ids` on top of what is in the directory, through a real writer.
fn store(directory: &Path, ids: &[&str]) -> Replica {
    let (mut replica, _) = recover(directory).unwrap();
    let (done, reports) = channel();
    let sender = start(directory.to_path_buf(), move |r| {
        done.send(r).unwrap();
    })
    .unwrap();
    for id in ids {
        let entry = commit(&mut replica, id);
        let version = entry.version;
        sender.send(vec![Job::Append(Box::new(entry), Arc::new(replica.clone()))]).unwrap();
        let era = replica.mark().era;
        assert_eq!(reports.recv().unwrap(), durable(version).map(|it| Durable { era, ..it }));
    }
    replica
}

/// The records of the log, without the room behind them.
fn records(directory: &Path) -> Vec<u8> {
    let mut bytes = std::fs::read(directory.join(log::FILE)).unwrap();
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    bytes
}

fn same(a: &Replica, b: &Replica) {
    assert_eq!(a.chain(), b.chain());
    assert_eq!(a.version().configuration(), b.version().configuration());
    assert_eq!(a.links(), b.links());
    let resources = |r: &Replica| r.cib().at(&["configuration", "resources"]).cloned();
    assert_eq!(resources(a), resources(b));
}

#[test]
fn what_was_stored_is_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let stored = store(dir.path(), &["a", "b"]);
    same(&recover(dir.path()).unwrap().0, &stored);
    let stored = store(dir.path(), &["c"]);
    same(&recover(dir.path()).unwrap().0, &stored);
}

#[test]
fn what_is_remembered_survives_restarts_snapshots_and_interrupted_writes() {
    let dir = tempfile::tempdir().unwrap();
    let stored = store(dir.path(), &["a", "b"]);
    assert_eq!(recover(dir.path()).unwrap().0.revisions(), stored.revisions(), "from the log");
    snapshot::write(dir.path(), &stored).unwrap();
    log::cut(dir.path(), 0).unwrap();
    let stored = store(dir.path(), &["c"]);
    let (again, _) = recover(dir.path()).unwrap();
    assert_eq!(again.revisions(), stored.revisions(), "from the snapshot and the log");
    let version = Version { admin_epoch: 0, epoch: 1, num_updates: 0 };
    let (before, _) = again.revisions().around(again.cib(), again.chain(), version).unwrap();
    assert_eq!(before.at(&["configuration", "resources"]).unwrap().children().count(), 0);
    // Power is lost when the revisions of the next snapshot are on disk, and it is not.
    revisions::write(dir.path(), stored.revisions()).unwrap();
    assert_eq!(recover(dir.path()).unwrap().0.revisions(), stored.revisions());
    // The same when the node was about to adopt the history of another partition.
    let other = store(tempfile::tempdir().unwrap().path(), &["x"]);
    revisions::write(dir.path(), other.revisions()).unwrap();
    assert_eq!(recover(dir.path()).unwrap().0.revisions(), stored.revisions());
    // Damage costs what is remembered, and nothing else.
    std::fs::write(dir.path().join("revisions"), "x").unwrap();
    let (without, remarks) = recover(dir.path()).unwrap();
    same(&without, &stored);
    assert!(remarks.iter().any(|r| r.contains("revisions is damaged")), "{remarks:?}");
}

#[test]
fn a_torn_tail_is_cut_off_at_every_length() {
    let dir = tempfile::tempdir().unwrap();
    let first = store(dir.path(), &["a"]);
    let file = dir.path().join(log::FILE);
    let before = records(dir.path()).len();
    store(dir.path(), &["b"]);
    let whole = records(dir.path());
    for length in before..whole.len() {
        std::fs::write(&file, &whole[..length]).unwrap();
        same(&recover(dir.path()).unwrap().0, &first);
        assert_eq!(std::fs::read(&file).unwrap().len(), before);
        // The same in room that was there before.
        let room = vec![0; 2 * whole.len() - length];
        std::fs::write(&file, [&whole[..length], &room].concat()).unwrap();
        same(&recover(dir.path()).unwrap().0, &first);
    }
    std::fs::write(&file, &whole).unwrap();
    assert_eq!(recover(dir.path()).unwrap().0.version().epoch, 2);
}

#[test]
fn a_snapshot_takes_the_place_of_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let stored = store(dir.path(), &["a", "b"]);
    let (done, reports) = channel();
    let sender = start(dir.path().to_path_buf(), move |r| {
        done.send(r).unwrap();
    })
    .unwrap();
    let job = || Job::Snapshot(Arc::new(stored.clone()));
    for _ in 0..12 {
        sender.send(vec![job()]).unwrap();
        assert_eq!(reports.recv().unwrap(), durable(stored.version().configuration()));
    }
    drop(sender);
    assert_eq!(std::fs::metadata(dir.path().join(log::FILE)).unwrap().len(), 0);
    assert_eq!(snapshot::names(dir.path()).len(), 9, "a ring of old ones");
    same(&recover(dir.path()).unwrap().0, &stored);
    let after = store(dir.path(), &["c"]);
    same(&recover(dir.path()).unwrap().0, &after);
}

#[test]
fn a_flipped_bit_is_noticed_and_an_older_copy_used() {
    let dir = tempfile::tempdir().unwrap();
    let stored = store(dir.path(), &["a"]);
    for _ in 0..2 {
        snapshot::write(dir.path(), &stored).unwrap();
    }
    let newest = dir.path().join(snapshot::FILE);
    let mut bytes = std::fs::read(&newest).unwrap();
    bytes[40] ^= 1;
    std::fs::write(&newest, &bytes).unwrap();
    let (replica, remarks) = recover(dir.path()).unwrap();
    same(&replica, &stored);
    assert!(remarks[0].contains("cannot be used"), "{remarks:?}");
    std::fs::write(dir.path().join("cib-1.xml"), &bytes).unwrap();
    assert!(matches!(recover(dir.path()), Err(recover::RecoverError::Damaged { .. })));
}

#[test]
fn after_a_disk_that_refused_a_snapshot_closes_the_gap() {
    let dir = tempfile::tempdir().unwrap();
    let away = dir.path().join("away");
    let place = dir.path().join("cib");
    let (mut replica, _) = recover(&place).unwrap();
    let mut writer = Writer::open(place.clone()).unwrap();
    std::fs::rename(&place, &away).unwrap();
    assert!(writer.write(vec![Job::Snapshot(Arc::new(replica.clone()))]).is_err());
    std::fs::rename(&away, &place).unwrap();
    commit(&mut replica, "a");
    let entry = commit(&mut replica, "b");
    let append = Job::Append(Box::new(entry.clone()), Arc::new(replica.clone()));
    assert_eq!(writer.write(vec![append]).unwrap(), durable(entry.version).ok());
    assert_eq!(writer.log.bytes(), 0, "the log would not continue what is there");
    same(&recover(&place).unwrap().0, &replica);
}

/// Three commits were on disk, acknowledged; a bit of the first has flipped.
#[test]
fn a_flipped_bit_in_the_log_is_not_taken_for_a_torn_tail() {
    let dir = tempfile::tempdir().unwrap();
    let stored = store(dir.path(), &["a", "b", "c"]);
    let file = dir.path().join(log::FILE);
    let mut bytes = std::fs::read(&file).unwrap();
    let before = bytes.len();
    bytes[60] ^= 1;
    std::fs::write(&file, &bytes).unwrap();
    if let Ok((replica, remarks)) = recover(dir.path()) {
        let now = std::fs::metadata(&file).unwrap().len();
        let version = replica.version();
        assert_eq!(version.epoch, stored.version().epoch, "{remarks:?}; {before} bytes, now {now}");
    }
}

/// The last commit was on disk, acknowledged, and room was behind it.
#[test]
fn a_flipped_bit_in_the_last_record_is_damage() {
    let dir = tempfile::tempdir().unwrap();
    store(dir.path(), &["a", "b"]);
    let bytes = records(dir.path());
    let room = std::fs::metadata(dir.path().join(log::FILE)).unwrap().len();
    assert!(room > 2 * bytes.len() as u64, "there is room for more");
    for from_end in [2, 300] {
        let mut bytes = bytes.clone();
        let at = bytes.len() - from_end;
        bytes[at] ^= 1;
        bytes.resize(usize::try_from(room).unwrap(), 0);
        std::fs::write(dir.path().join(log::FILE), bytes).unwrap();
        assert!(matches!(recover(dir.path()), Err(recover::RecoverError::Damaged { .. })));
    }
}

/// Sectors of a record that were not written when the power went.
#[test]
fn a_record_that_is_there_in_parts_is_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    let mut stored = store(dir.path(), &["a"]);
    let mut ids = (0..).map(|i| format!("long-name-{i}"));
    while records(dir.path()).len() % 512 < 470 {
        stored = store(dir.path(), &[&ids.next().unwrap()]);
    }
    let before = records(dir.path()).len();
    store(dir.path(), &["b"]);
    let whole = records(dir.path());
    let sectors = before / 512..=whole.len() / 512;
    assert!(sectors.clone().count() > 2);
    for lost in sectors {
        let mut bytes = whole.clone();
        let end = bytes.len().min((lost + 1) * 512);
        bytes[before.max(lost * 512)..end].fill(0);
        bytes.resize(2 * whole.len(), 0);
        std::fs::write(dir.path().join(log::FILE), bytes).unwrap();
        same(&recover(dir.path()).unwrap().0, &stored);
    }
}

/// A node takes the cluster's replica instead of a tail of its own (`Effect::Snapshot`), and
/// loses its power between the new snapshot and the emptying of the log (`Writer::snapshot`).
#[test]
fn power_lost_between_snapshot_and_log_leaves_a_disk_that_can_be_used() {
    let dir = tempfile::tempdir().unwrap();
    let mut theirs = store(dir.path(), &["a"]);
    store(dir.path(), &["mine1", "mine2"]);
    commit(&mut theirs, "theirs");
    snapshot::write(dir.path(), &theirs).unwrap();
    let found = recover(dir.path()).map(|(replica, _)| replica.version().epoch);
    assert_eq!(found.map_err(|e| e.to_string()), Ok(2));
}

/// `sample-1` was written by a daemon of the version before eras: a snapshot and two commits after it.
#[test]
fn a_configuration_from_before_eras_is_taken_over() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("cib.xml"), include_bytes!("sample-1/cib.xml")).unwrap();
    std::fs::write(dir.path().join("cib.log"), include_bytes!("sample-1/cib.log")).unwrap();
    let (replica, _) = recover(dir.path()).unwrap();
    assert_eq!(replica.version().to_string(), "0.514.0");
    assert!(replica.chain().to_string().starts_with("34e2ce406ac7ec9b"));
    let resources = replica.cib().at(&["configuration", "resources"]).unwrap();
    assert_eq!(resources.children().filter_map(Element::id).collect::<Vec<_>>(), ["a", "b", "c"]);
    assert!(!dir.path().join("cib.log").exists());
    same(&recover(dir.path()).unwrap().0, &replica);
    same(&store(dir.path(), &["d"]), &recover(dir.path()).unwrap().0);
}

/// Each sample was copied from a running daemon of its release, beside the configuration that the daemon showed.
#[test]
fn what_the_releases_stored_in_format_2_opens_whole() {
    let apart = ["0.4.0-branch", "0.4.0-conflict", "0.4.0-fork-node1", "0.4.0-fork-node2"];
    for release in ["0.1.0", "0.2.0", "0.3.0", "0.5.0"].into_iter().chain(apart) {
        let sample =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("src/storage/sample-2").join(release);
        let dir = tempfile::tempdir().unwrap();
        for file in std::fs::read_dir(sample.join("cib")).unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), dir.path().join(file.file_name())).unwrap();
        }
        let (replica, remarks) = recover(dir.path()).unwrap();
        assert_eq!(remarks, [""; 0], "{release}");
        assert_eq!(replica.mark().branch.is_some(), release == "0.4.0-branch");
        let expected = std::fs::read_to_string(sample.join("expected.xml")).unwrap();
        let expected = crm_core::cib::parse(&expected).unwrap();
        assert_eq!(replica.cib().child("configuration"), Some(&expected), "{release}");
        for epoch in 1..=replica.version().epoch {
            let version = Version { epoch, ..Version::default() };
            let revision = replica.revisions().around(replica.cib(), replica.chain(), version);
            assert!(revision.is_ok(), "revision {epoch} of {release}");
        }
        same(&store(dir.path(), &["d"]), &recover(dir.path()).unwrap().0);
    }
}

#[test]
fn the_old_format_tells_damage_from_a_torn_tail_too() {
    let log = include_bytes!("sample-1/cib.log");
    let with = |log: &[u8]| {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("cib.xml"), include_bytes!("sample-1/cib.xml")).unwrap();
        std::fs::write(dir.path().join("cib.log"), log).unwrap();
        recover(dir.path()).map(|(replica, _)| replica.version().epoch)
    };
    assert_eq!(with(&log[..log.len() - 7]).ok(), Some(513));
    let mut flipped = log.to_vec();
    flipped[60] ^= 1;
    assert!(with(&flipped).is_err());
}

#[test]
fn an_era_is_stored_with_its_copy() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = store(dir.path(), &["a"]);
    let era = crm_messaging::group::RingId { seq: 7, ..NO_ERA };
    let parting = Some(crate::replication::Parting { ring: era, head: replica.head() });
    replica.set_mark(Mark { era, alone: true, parting, served_at_ms: 9, ..replica.mark() });
    let mut writer = Writer::open(dir.path().to_path_buf()).unwrap();
    let version = replica.version().configuration();
    let job = Job::Mark(Box::new(replica.mark()), version, Arc::new(replica.clone()));
    assert_eq!(
        writer.write(vec![job]).unwrap(),
        Some(Durable { era, version, away: [].into(), ticket_stamp: 0, leases: Vec::new() })
    );
    assert_eq!(recover(dir.path()).unwrap().0.mark(), replica.mark());
    writer.write(vec![Job::Snapshot(Arc::new(replica.clone()))]).unwrap();
    assert_eq!(recover(dir.path()).unwrap().0.mark(), replica.mark());
}

#[test]
fn what_is_left_after_damage_is_marked_until_an_operator_accepts_it() {
    let dir = tempfile::tempdir().unwrap();
    store(dir.path(), &["a", "b", "c"]);
    let file = dir.path().join(log::FILE);
    let mut bytes = std::fs::read(&file).unwrap();
    let middle = records(dir.path()).len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, &bytes).unwrap();
    let (replica, remarks) = open(dir.path()).unwrap();
    assert_eq!((replica.version().epoch, replica.mark().whole), (1, false), "{remarks:?}");
    assert_eq!(std::fs::read(dir.path().join("damaged").join(log::FILE)).unwrap(), bytes);
    assert!(!open(dir.path()).unwrap().0.mark().whole, "also after a restart");
    std::fs::write(dir.path().join("accept"), "").unwrap();
    assert!(open(dir.path()).unwrap().0.mark().whole);
    assert!(open(dir.path()).unwrap().0.mark().whole && !dir.path().join("accept").exists());
}

#[test]
fn nodes_that_are_away_are_remembered_until_they_are_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = store(dir.path(), &["a"]);
    let version = replica.version().configuration();
    let mut writer = Writer::open(dir.path().to_path_buf()).unwrap();
    let mut write = |replica: &Replica| {
        let job = Job::Mark(Box::new(replica.mark()), version, Arc::new(replica.clone()));
        writer.write(vec![job]).unwrap().unwrap().away
    };
    let n2 = NodeId(2);
    replica.update_status(|status| {
        status.set_standing(n2, "n2", status::Standing::Member);
        status.set_away(n2, "n2", 60);
        status.node(n2, "n2").assume_history();
    });
    assert_eq!(write(&replica), [n2].into());
    let known =
        |replica: &Replica| status::node_state(replica.cib(), n2).map(|it| it.xml().clone());
    assert_eq!(known(&open(dir.path()).unwrap().0), known(&replica));
    // Also where the configuration is damaged.
    let file = dir.path().join(log::FILE);
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[100] ^= 1;
    std::fs::write(&file, &bytes).unwrap();
    assert_eq!(known(&open(dir.path()).unwrap().0), known(&replica));
    replica.update_status(|status| {
        status.set_standing(n2, "n2", status::Standing::Member);
    });
    assert_eq!(write(&replica), [].into());
    assert!(!dir.path().join(away::FILE).exists());
    assert_eq!(known(&open(dir.path()).unwrap().0), None);
    std::fs::write(dir.path().join(away::FILE), "<status").unwrap();
    let (_, remarks) = open(dir.path()).unwrap();
    assert!(remarks.iter().any(|r| r.contains("away.xml cannot be used")), "{remarks:?}");
}

#[test]
fn nobody_else_can_read_it() {
    use std::os::unix::fs::PermissionsExt as _;
    let dir = tempfile::tempdir().unwrap();
    let place = dir.path().join("cib");
    std::fs::create_dir(&place).unwrap();
    let set = |path: &Path, mode| {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    };
    set(&place, 0o755);
    store(&place, &["a"]);
    set(&place.join(log::FILE), 0o644);
    let stored = store(&place, &["b"]);
    snapshot::write(&place, &stored).unwrap();
    let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&place), 0o700);
    for file in std::fs::read_dir(&place).unwrap() {
        assert_eq!(mode(&file.unwrap().path()), 0o600);
    }
}

/// One letter of a snapshot is another one. What is recovered is what was stored, or it is said that it is not.
fn is_told(place: usize, reader_checks: bool) -> bool {
    let dir = tempfile::tempdir().unwrap();
    let stored = store(dir.path(), &["alpha", "beta"]);
    snapshot::write(dir.path(), &stored).unwrap();
    let file = dir.path().join(snapshot::FILE);
    let mut text = std::fs::read_to_string(&file).unwrap();
    let end = text.rfind("<!-- crm snapshot").unwrap();
    let letters: Vec<usize> = text[..end]
        .char_indices()
        .filter(|(_, c)| c.is_ascii_lowercase())
        .map(|(at, _)| at)
        .collect();
    let at = letters[place * 37 % letters.len()];
    text.replace_range(at..=at, if &text[at..=at] == "q" { "z" } else { "q" });
    if !reader_checks {
        // To a reader that does not check the digest, every digest is right.
        use sha2::Digest as _;
        let from = text.rfind(" sha256=").unwrap();
        let digest = Chain(sha2::Sha256::digest(&text.as_bytes()[..from]).into());
        text.replace_range(from.., &format!(" sha256={digest} -->\n"));
    }
    std::fs::write(&file, text).unwrap();
    let Ok((found, remarks)) = open(dir.path()) else { return true };
    let configuration = |r: &Replica| r.cib().child("configuration").cloned();
    !remarks.is_empty() || configuration(&found) == configuration(&stored)
}

/// C6, and the bug that would break it.
#[test]
fn a_changed_letter_is_always_told_and_a_reader_that_does_not_check_is_found() {
    assert!((0..30).all(|place| is_told(place, true)));
    assert!((0..30).any(|place| !is_told(place, false)));
}

/// Commits `ids` on top of the snapshot as a release with store format 1 does, which ignores `commits.log`.
fn store_in_format_1(directory: &Path, ids: &[&str]) -> Replica {
    use sha2::{Digest as _, Sha256};
    let blank = || recover(tempfile::tempdir().unwrap().path()).unwrap().0;
    let mut replica =
        snapshot::read(directory, snapshot::FILE).map_or_else(|_| blank(), |s| s.replica);
    let mut log = Vec::new();
    for id in ids {
        let LogEntry { version, chain, patch, .. } = commit(&mut replica, id);
        let record = serde_json::json!({
            "version": (version.admin_epoch, version.epoch), "chain": chain.to_string(), "patch": patch,
            "time_ms": 0, "author": "root", "command": "test",
        });
        let record = record.to_string().into_bytes();
        log.extend(u32::try_from(record.len()).unwrap().to_le_bytes());
        log.extend(Sha256::digest(&record));
        log.extend(record);
    }
    std::fs::write(directory.join(format1::FILE), log).unwrap();
    replica
}

#[test]
fn a_checkpoint_leaves_every_commit_in_the_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let stored = store(dir.path(), &["one", "two"]);
    checkpoint(dir.path()).unwrap();
    same(&snapshot::read(dir.path(), snapshot::FILE).unwrap().replica, &stored);
}

#[test]
fn commits_in_format_1_continue_a_snapshot_in_format_2() {
    let dir = tempfile::tempdir().unwrap();
    store(dir.path(), &["one"]);
    checkpoint(dir.path()).unwrap();
    let stored = store_in_format_1(dir.path(), &["two"]);
    same(&recover(dir.path()).unwrap().0, &stored);
}

#[test]
fn an_older_release_that_commits_nothing_does_not_hide_the_log() {
    for first in [&["one"][..], &[]] {
        let dir = tempfile::tempdir().unwrap();
        store(dir.path(), first);
        checkpoint(dir.path()).unwrap();
        let stored = store(dir.path(), &["two"]);
        store_in_format_1(dir.path(), &[]);
        same(&recover(dir.path()).unwrap().0, &stored);
    }
}
