use super::*;
use proptest::prelude::*;

fn count() -> impl Strategy<Value = u64> {
    0u64..1 << 62
}

fn node() -> impl Strategy<Value = NodeId> {
    any::<u32>().prop_map(NodeId)
}

fn ring() -> impl Strategy<Value = RingId> {
    (count(), node()).prop_map(|(seq, representative)| RingId { seq, representative })
}

fn set() -> impl Strategy<Value = BTreeSet<NodeId>> {
    proptest::collection::btree_set(node(), 0..9)
}

fn packet() -> impl Strategy<Value = Packet> {
    let bytes = || proptest::collection::vec(any::<u8>(), 0..50).prop_map(Bytes::from);
    let heard = (node(), any::<u32>(), any::<bool>()).prop_map(|(node, age, accepted)| Contact {
        node,
        age: Duration::from_millis(u64::from(age)),
        accepted,
        refused: !accepted,
    });
    let heard = proptest::collection::vec(heard, 0..9);
    prop_oneof![
        (ring(), any::<bool>(), set(), heard).prop_map(|(ring, operational, members, heard)| {
            let statement = if operational { Bytes::from("five!") } else { Bytes::new() };
            Packet::Probe(Probe {
                ring,
                operational,
                members: Vec::from_iter(members),
                contacts: heard,
                padding: 8,
                statement,
                level: LEVEL,
            })
        }),
        (ring(), count(), proptest::option::of(any::<u32>())).prop_map(|(ring, n, id)| {
            let aru_id = id.filter(|id| *id != 0).map(NodeId);
            let rtr = vec![Seq(n), Seq(3)];
            Packet::Token(Token { token_seq: n, seq: Seq(n), aru_id, rtr, ..Token::first(ring) })
        }),
        (ring(), count(), node(), proptest::option::of(ring()), bytes()).prop_map(
            |(ring, seq, sender, old, payload)| {
                let recovered = old.map(|old| (old, Seq(seq)));
                Packet::Data(Data { ring, seq: Seq(seq), sender, recovered, payload })
            }
        ),
        (0u64..1 << 60, 0usize..2, any::<bool>(), set(), set()).prop_map(
            |(n, sender_state, leaving, proc_set, fail_set)| {
                let sender_state = [SenderState::Operational, SenderState::Gather][sender_state];
                Packet::Join(Join {
                    attempt: n,
                    sender_state,
                    ring_seq: n,
                    leaving,
                    proc_set,
                    fail_set,
                })
            }
        ),
        (ring(), 0u32..1 << 30, any::<bool>()).prop_map(|(ring, n, flag)| {
            let config = QuorumConfig { expected_votes: n, two_node: flag, wait_for_all: !flag };
            let state = MemberState {
                incarnation: Incarnation(u64::from(n)),
                old_ring: ring,
                aru: Seq(1),
                high_seq: Seq(7),
                window_size: n,
                ballot: Ballot { votes: n, config, seen_all: flag },
            };
            let entry = |state| CommitEntry { node: NodeId(n), state };
            let entries = vec![entry(None), entry(Some(state))];
            let commit = CommitToken { ring, token_seq: n, entries };
            if flag {
                Packet::Commit(commit)
            } else {
                Packet::Part(Part { index: 1, count: 3, token: commit })
            }
        }),
        ring().prop_map(Packet::Wake),
        (ring(), count()).prop_map(|(ring, token_seq)| Packet::Held(ring, token_seq)),
    ]
}

fn bytes(hex: &str) -> Bytes {
    let digits: Vec<u8> = hex.bytes().filter(u8::is_ascii_hexdigit).collect();
    let pair = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16);
    digits.chunks(2).map(|digits| pair(digits).unwrap()).collect()
}

fn nodes(ids: &[u32]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

#[test]
fn packets_have_the_bytes_that_the_previous_release_expects() {
    let ring = RingId { seq: 9, representative: NodeId(1) };
    let heard =
        Contact { node: NodeId(2), age: Duration::from_millis(7), accepted: true, refused: false };
    let (members, heard) = (vec![NodeId(1)], vec![heard]);
    let statement = Bytes::new();
    let probe = Probe {
        ring,
        operational: true,
        members,
        contacts: heard,
        padding: 3,
        statement,
        level: 1,
    };
    let hex = "01 0900000000000000 01000000 01 01 01000000 01 02000000 07000000 01 00 000001";
    assert_eq!(Packet::decode(bytes(hex)), Ok(Packet::Probe(probe.clone())));
    assert_eq!(Packet::Probe(probe).encode(), bytes(hex));
    let entries = vec![CommitEntry { node: NodeId(1), state: None }];
    let commit = Packet::Commit(CommitToken { ring, token_seq: 2, entries });
    let hex = "05 0900000000000000 01000000 02000000 01 01000000 00";
    assert_eq!((Packet::decode(bytes(hex)), commit.encode()), (Ok(commit), bytes(hex)));
}

#[test]
fn the_end_of_a_statement_is_not_a_level() {
    let head = "01 0900000000000000 01000000 01 00 00";
    for (padding, level) in [("0200 6162", 0), ("0200 6162 00", 0), ("0200 6162 01", 1)] {
        let Ok(Packet::Probe(probe)) = Packet::decode(bytes(&format!("{head} {padding}"))) else {
            panic!("{padding} is refused");
        };
        assert_eq!((&probe.statement[..], probe.level), (&b"ab"[..], level));
    }
}

#[test]
fn a_join_has_its_senders_state_in_the_attempt_number() {
    let join = |attempt, sender_state| {
        let (proc_set, fail_set) = (nodes(&[1, 2]), nodes(&[2]));
        Packet::Join(Join {
            attempt,
            sender_state,
            ring_seq: 9,
            leaving: false,
            proc_set,
            fail_set,
        })
    };
    let rest = "0900000000000000 00 02 01000000 02000000 01 02000000";
    let encoded = |attempt: &str| bytes(&format!("04 {attempt} {rest}"));
    assert_eq!(join(5, SenderState::Operational).encode(), encoded("0a00000000000020"));
    assert_eq!(join(5, SenderState::Gather).encode(), encoded("0b00000000000020"));
    assert_eq!(Packet::decode(encoded("0500000000000000")), Err(WireError::Value));
}

proptest! {
    #[test]
    fn packets_come_back_as_they_were(packet in packet()) {
        prop_assert_eq!(Packet::decode(packet.encode()), Ok(packet));
    }

    #[test]
    fn cut_or_changed_packets_do_not_panic(
        packet in packet(), keep in 0.0f64..1.0, noise in any::<u8>(),
    ) {
        let bytes = packet.encode();
        let place = (bytes.len() as f64 * keep) as usize;
        let _ = Packet::decode(bytes.slice(..place));
        let mut changed = bytes.to_vec();
        changed[place] = noise;
        let _ = Packet::decode(Bytes::from(changed));
    }

    #[test]
    fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let _ = Packet::decode(Bytes::from(bytes));
    }
}
