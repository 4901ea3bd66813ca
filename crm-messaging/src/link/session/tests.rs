use super::*;
use proptest::prelude::*;

fn node(id: u32, cluster: &str, key: u8) -> Sessions {
    let key = AuthKey::new(vec![key; 32]).unwrap();
    let peers = [NodeId(1), NodeId(2)].into_iter();
    Sessions::new(NodeId(id), Boot([1; 4]), cluster, key, peers, system_random()).unwrap()
}

fn at(millis: u64) -> Time {
    Time::since_start(Duration::from_millis(millis))
}

fn sealed(from: &mut Sessions, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    from.draw_salt();
    from.seal(None, body, &mut out);
    out
}

/// Exchanges hellos until there are none; what was sent.
fn talk(a: &mut Sessions, b: &mut Sessions, now: Time) -> Vec<Vec<u8>> {
    let mut recorded = Vec::new();
    a.tick(now);
    b.tick(now);
    for _ in 0..6 {
        for (from, to) in [(1, 2), (2, 1)] {
            let hellos = if from == 1 { a.take_hellos() } else { b.take_hellos() };
            for (_, mut packet) in hellos {
                recorded.push(packet.clone());
                let receiver = if to == 1 { &mut *a } else { &mut *b };
                let _ = receiver.open(&mut packet, now);
            }
        }
    }
    recorded
}

#[test]
fn after_the_handshake_packets_are_accepted_once() {
    let (mut a, mut b) = (node(1, "c", 1), node(2, "c", 1));
    let early = sealed(&mut a, b"early");
    assert_eq!(b.open(&mut early.clone(), at(0)), Err(Reject::Replayed));
    talk(&mut a, &mut b, at(100));
    assert!(a.knows(NodeId(2)) && b.knows(NodeId(1)));
    let packet = sealed(&mut a, b"hello");
    assert_eq!(
        b.open(&mut packet.clone(), at(101)).unwrap().unwrap().content,
        Content::Ring(b"hello")
    );
    assert_eq!(b.open(&mut packet.clone(), at(101)), Err(Reject::Replayed));
    assert_eq!(b.open(&mut early.clone(), at(101)), Err(Reject::Replayed));
}

#[test]
fn nodes_that_start_at_the_same_moment_are_known_at_once() {
    let (mut a, mut b) = (node(1, "c", 1), node(2, "c", 1));
    // Each side has said something before it was asked who it is.
    let (mut of_a, mut of_b) = (sealed(&mut a, b"x"), sealed(&mut b, b"y"));
    assert_eq!(b.open(&mut of_a, at(0)), Err(Reject::Replayed));
    assert_eq!(a.open(&mut of_b, at(0)), Err(Reject::Replayed));
    talk(&mut a, &mut b, at(0));
    assert!(a.knows(NodeId(2)) && b.knows(NodeId(1)));
}

#[test]
fn recordings_of_an_earlier_start_are_refused() {
    let (mut a, mut b) = (node(1, "c", 1), node(2, "c", 1));
    let mut recorded = talk(&mut a, &mut b, at(0));
    recorded.push(sealed(&mut a, b"x"));
    let mut newer = node(1, "c", 1);
    talk(&mut newer, &mut b, at(100));
    let told = sealed(&mut newer, b"new");
    assert!(b.open(&mut told.clone(), at(100)).unwrap().is_some());
    // The sender has started anew: nothing of its past start brings that back.
    for (i, mut packet) in recorded.clone().into_iter().enumerate() {
        assert!(!matches!(b.open(&mut packet, at(200 + i as u64 * 10)), Ok(Some(_))));
    }
    let told = sealed(&mut newer, b"still");
    assert!(b.open(&mut told.clone(), at(900)).unwrap().is_some());
    // The receiver has started anew: recordings do not answer its challenge.
    let mut other = node(2, "c", 1);
    for packet in &mut recorded {
        assert!(!matches!(other.open(packet, at(1000)), Ok(Some(_))));
    }
    assert!(!other.knows(NodeId(1)));
}

#[test]
fn a_lost_last_hello_is_made_up_for() {
    let (mut a, mut b) = (node(1, "c", 1), node(2, "c", 1));
    talk(&mut a, &mut b, at(0));
    let mut newer = node(1, "c", 1);
    newer.tick(at(100));
    for (_, mut packet) in newer.take_hellos() {
        let _ = b.open(&mut packet, at(100));
    }
    for (_, mut packet) in b.take_hellos() {
        let _ = newer.open(&mut packet, at(100));
    }
    newer.take_hellos(); // lost: b knows nothing of the new start
    let mut packet = sealed(&mut newer, b"x");
    assert_eq!(b.open(&mut packet, at(200)), Err(Reject::Replayed));
    talk(&mut newer, &mut b, at(300));
    let mut packet = sealed(&mut newer, b"y");
    assert!(b.open(&mut packet, at(400)).unwrap().is_some());
}

#[test]
fn of_two_machines_with_one_number_the_newer_one_is_refused() {
    let (mut a, mut b) = (node(1, "c", 1), node(2, "c", 1));
    talk(&mut a, &mut b, at(0));
    let mut copy = Sessions { boot: Boot([2; 4]), ..node(1, "c", 1) };
    for millis in [100, 200, 300, 400] {
        assert!(b.take_twins().is_empty());
        assert!(b.open(&mut sealed(&mut a, b"x"), at(millis)).unwrap().is_some());
        talk(&mut copy, &mut b, at(millis));
        assert_eq!(b.open(&mut sealed(&mut copy, b"x"), at(millis)), Err(Reject::Replayed));
    }
    assert_eq!(b.take_twins(), BTreeSet::from([NodeId(1)]));

    // The refusal may reach either machine.
    let (_, refusal) = b.take_hellos().remove(0);
    assert_eq!(a.open(&mut refusal.clone(), at(400)), Ok(None));
    assert_eq!(
        copy.open(&mut refusal.clone(), at(400)).unwrap().unwrap().content,
        Content::Refused
    );

    // It also holds when the original is silent.
    for millis in [5000, 5100] {
        assert_eq!(b.open(&mut sealed(&mut copy, b"x"), at(millis)), Err(Reject::Replayed));
        talk(&mut copy, &mut b, at(millis));
    }
}

/// Whether `a` learns from `b` that it was restored from a snapshot.
fn is_told_of_restore(a: &mut Sessions, b: &mut Sessions, now: Time) -> bool {
    b.tell_counter(a.me);
    b.take_hellos().into_iter().any(|(_, mut packet)| {
        matches!(a.open(&mut packet, now), Ok(Some(Opened { content: Content::Restored, .. })))
    })
}

#[test]
fn a_restored_snapshot_repeats_no_nonce_and_learns_what_has_happened() {
    let (mut a, mut b) = (node(1, "c", 1), node(2, "c", 1));
    talk(&mut a, &mut b, at(0));
    let snapshot = (a.counter, a.salt);
    let first: Vec<Vec<u8>> = (0..100).map(|_| sealed(&mut a, &[0; 16])).collect();
    first.iter().for_each(|packet| assert!(b.open(&mut packet.clone(), at(1)).is_ok()));
    assert!(!is_told_of_restore(&mut a, &mut b, at(1)));
    (a.counter, a.salt) = snapshot;
    for before in &first[..50] {
        let again = sealed(&mut a, &[0; 16]);
        assert_eq!(again[32..HEADER], before[32..HEADER], "the counter is the same");
        assert_ne!(again[HEADER..][..16], before[HEADER..][..16], "the key stream is not");
    }
    assert!(is_told_of_restore(&mut a, &mut b, at(2)));
}

#[test]
fn a_snapshot_of_an_earlier_start_learns_it_too() {
    let (mut a, mut b, mut later) = (node(1, "c", 1), node(2, "c", 1), node(1, "c", 1));
    talk(&mut a, &mut b, at(0));
    talk(&mut later, &mut b, at(100));
    assert_eq!(b.open(&mut sealed(&mut a, b"x"), at(200)), Err(Reject::Replayed));
    talk(&mut a, &mut b, at(200));
    assert!(is_told_of_restore(&mut a, &mut b, at(300)));
    assert!(!is_told_of_restore(&mut later, &mut b, at(300)));
}

#[test]
fn a_peer_that_knows_no_salt_can_prove_itself_and_is_heard() {
    let (mut a, mut outdated) = (node(1, "c", 1), node(2, "c", 1));
    outdated.id = SessionId([7; 16]);
    outdated.key = derive(&outdated.secrets.current, "c", outdated.me, &outdated.id).unwrap();
    let unsalted = |from: &mut Sessions, kind, body: &[u8]| {
        let mut packet = Vec::new();
        from.seal_kind(kind, None, false, body, &mut packet);
        packet
    };

    let mut first = unsalted(&mut outdated, Kind::Data, b"x");
    assert_eq!(a.open(&mut first, at(0)), Err(Reject::Replayed));
    let (_, challenge) = a.take_hellos().remove(0);
    assert_eq!(Header::read(&challenge, a.tag).unwrap().salt, None);

    let answer = Hello { challenge: None, answer: Some(a.peers[&outdated.me].challenge) };
    let answer = answer.bytes(Boot::default());
    assert_eq!(a.open(&mut unsalted(&mut outdated, Kind::Hello, &answer), at(1)), Ok(None));
    let mut second = unsalted(&mut outdated, Kind::Data, b"y");
    assert_eq!(a.open(&mut second, at(2)).unwrap().unwrap().content, Content::Ring(b"y"));
    assert!(Header::read(&sealed(&mut a, b"z"), a.tag).unwrap().salt.is_some());
}

#[test]
fn what_does_not_belong_here_is_told_apart() {
    let mut b = node(2, "c", 1);
    let mut version = sealed(&mut node(1, "c", 1), b"x");
    version[2] = 9;
    assert_eq!(b.open(&mut version, at(0)), Err(Reject::Version(NodeId(1), 9)));
    let mut cluster = sealed(&mut node(1, "d", 1), b"x");
    assert_eq!(b.open(&mut cluster, at(0)), Err(Reject::Cluster(NodeId(1))));
    let mut key = sealed(&mut node(1, "c", 2), b"x");
    assert_eq!(b.open(&mut key, at(0)), Err(Reject::Unauthentic(NodeId(1))));
    let mut stranger = sealed(&mut node(7, "c", 1), b"x");
    assert_eq!(b.open(&mut stranger, at(0)), Err(Reject::Unlisted));
    assert_eq!(b.open(&mut [0; 200], at(0)), Err(Reject::Foreign));
}

proptest! {
    #[test]
    fn no_bytes_panic_and_no_change_goes_unseen(
        noise in proptest::collection::vec(any::<u8>(), 0..200), place in 0usize..61, bit in 0u8..8,
    ) {
        let (mut a, mut b) = (node(1, "c", 1), node(2, "c", 1));
        talk(&mut a, &mut b, at(0));
        let _ = b.open(&mut noise.clone(), at(1));
        let mut headed = sealed(&mut a, b"hello");
        headed.truncate(HEADER);
        headed.extend(&noise);
        prop_assert!(b.open(&mut headed, at(1)).is_err());
        let mut packet = sealed(&mut a, b"hello");
        packet[place] ^= 1 << bit;
        prop_assert!(b.open(&mut packet, at(1)).is_err());
    }
}

#[test]
fn no_packet_is_lost_while_the_key_is_replaced() {
    let key = |byte: u8| AuthKey::new(vec![byte; 32]).unwrap();
    let keys = |current, others: &[u8]| Keyring {
        current: key(current),
        others: others.iter().copied().map(key).collect(),
    };
    let mut nodes = [node(1, "c", 1), node(2, "c", 1)];
    let [a, b] = &mut nodes;
    talk(a, b, at(0));
    let mut late = sealed(a, b"old");
    for step in [keys(1, &[2]), keys(2, &[1]), keys(2, &[])] {
        for changed in 0..2 {
            nodes[changed].set_keys(step.clone());
            for from in 0..2 {
                let mut packet = sealed(&mut nodes[from], b"x");
                let opened = nodes[1 - from].open(&mut packet, at(1)).unwrap().unwrap();
                assert_eq!(opened.content, Content::Ring(b"x"));
            }
        }
    }
    assert_eq!(nodes[1].open(&mut late, at(1)), Err(Reject::Unauthentic(NodeId(1))));

    // A node that restarts during a rotation is accepted with either key, and afterwards only with the new one.
    for (accepted, is_known) in [(&[1][..], true), (&[], false)] {
        let (mut a, mut b) = (node(1, "c", 1), node(2, "c", 2));
        a.set_keys(keys(1, &[2]));
        b.set_keys(keys(2, accepted));
        talk(&mut a, &mut b, at(0));
        assert_eq!(b.knows(NodeId(1)), is_known);
    }
}
