//! The errors: some that programs like this one have had, some that a careless change could bring.

/// An error and how it is found.
pub struct Bug {
    pub what: &'static str,
    /// Below `src`.
    pub file: &'static str,
    /// What is there.
    pub right: &'static str,
    /// What takes its place; `PLANTED` stands for whether the error is at work.
    pub wrong: &'static str,
    /// The random test that finds it, within so many seeds.
    pub test: &'static str,
    pub seeds: u64,
    /// A part of the message of the check that must fail. Any other failure does not count.
    pub symptom: &'static str,
}

const FAULTS: &str = "faults::rings_survive_random_faults";

pub const BUGS: &[Bug] = &[
    Bug {
        what: "messages of others are withheld after 300 packets until an own one follows",
        file: "totem/deliver.rs",
        right: "while let Some(packet) = self.current.packets.get(self.delivered.next()) {",
        wrong: "while let Some(packet) = self.current.packets.get(self.delivered.next()) {
            let last = self.current.packets.get(self.current.packets.high_seq());
            if PLANTED && self.delivered.0 > 300 && last.is_some_and(|s| s.sender != self.config.me) {
                break;
            }",
        test: FAULTS,
        seeds: 100,
        symptom: "waits for",
    },
    Bug {
        what: "a node that leaves goes before others have its last messages",
        file: "totem/token.rs",
        right: "if self.leave_seq.is_some_and(|leave_seq| safe_seq >= leave_seq) {",
        wrong: "if self.leave_seq.is_some_and(|leave_seq| safe_seq >= leave_seq || PLANTED) {",
        test: FAULTS,
        seeds: 500,
        symptom: "went before",
    },
    Bug {
        what: "a ring number is used before it is stored",
        file: "totem/ring.rs",
        right: "ring_seq < self.reserved\n",
        wrong: "ring_seq < self.reserved || PLANTED\n",
        test: FAULTS,
        seeds: 100,
        symptom: "unstored",
    },
    Bug {
        what: "a ring is installed after one complete visit instead of two",
        file: "totem/recovery.rs",
        right: "let may_install = is_complete && recovery.was_complete;",
        wrong: "let may_install = is_complete && (recovery.was_complete || PLANTED);",
        test: "faults::who_enters_a_ring_first_may_vanish",
        seeds: 500,
        symptom: "without what others had",
    },
    Bug {
        what: "a minority of two or more stays quorate for ten seconds longer",
        file: "totem/gather.rs",
        right: "let is_in_doubt = self.is_quorum_in_doubt(best, now);",
        wrong: "let is_in_doubt = self.is_quorum_in_doubt(best, now);
        let young = matches!(self.state, State::Gather(_))
            && now.since(self.current.token_seen_at) < Duration::from_secs(10);
        let lost = is_in_doubt || !self.would_be_quorate(best);
        if PLANTED && self.quorate && young && lost && best.iter().count() > 1 {
            return;
        }",
        test: FAULTS,
        seeds: 100,
        symptom: "that it may act",
    },
    Bug {
        what: "packets are forgotten after one visit",
        file: "totem/token.rs",
        right: "let safe_seq = token.aru.min(self.current.last_aru);",
        wrong: "let safe_seq = if PLANTED { token.aru } else { token.aru.min(self.current.last_aru) };",
        test: FAULTS,
        seeds: 500,
        symptom: "with other messages",
    },
    Bug {
        what: "only one member recovers old packets",
        file: "totem/recovery.rs",
        right: "let after = if is_source { low_aru } else { high_aru };",
        wrong: "if PLANTED && !is_source {
            return VecDeque::new();
        }
        let after = if is_source { low_aru } else { high_aru };",
        test: FAULTS,
        seeds: 500,
        symptom: "with other messages",
    },
    Bug {
        what: "a packet that comes again is taken again",
        file: "link/replay.rs",
        right: "self.seen[index(number)] |= bit(number);",
        wrong: "self.seen[index(number)] |= if PLANTED { 0 } else { bit(number) };",
        test: "links::recorded_and_changed_packets_do_nothing",
        seeds: 20,
        symptom: "taken twice",
    },
    Bug {
        what: "a link is used because the peer is heard there, not because it hears",
        file: "link/paths.rs",
        right: "paths.iter().position(|path| path.arrives)",
        wrong: "let heard = |path: &Path| path.heard.is_some_and(|at| now.since(at) <= self.silence);
        paths.iter().position(|path| if PLANTED { heard(path) } else { path.arrives })",
        test: "links::a_link_that_comes_and_goes_costs_nothing_while_another_stands",
        seeds: 60,
        symptom: "is delayed",
    },
    Bug {
        what: "packets follow a shorter one in a batch",
        file: "engine/station/batch.rs",
        right: "self.packets.is_empty() || (same && room && whole)",
        wrong: "self.packets.is_empty() || (same && room && (whole || PLANTED))",
        test: FAULTS,
        seeds: 20,
        symptom: "does not understand others",
    },
    Bug {
        what: "the clock does not leave out pauses",
        file: "engine/clock.rs",
        right: "self.lost += pause;",
        wrong: "self.lost += if PLANTED { Duration::ZERO } else { pause };",
        test: "trouble::a_pause_of_any_length_is_seen_as_one_departure_and_one_return",
        seeds: 60,
        symptom: " views for ",
    },
    Bug {
        what: "after a pause a node goes on in its old view unproven",
        file: "totem/resume.rs",
        right: "self.confirmation = Confirmation::Needed;",
        wrong: "self.confirmation = if PLANTED { Confirmation::Confirmed } else { Confirmation::Needed };",
        test: "trouble::a_member_that_wakes_delivers_no_late_copy_of_what_it_has_missed",
        seeds: 3000,
        symptom: "ended while it was stopped",
    },
    Bug {
        what: "a message that was sent in part goes on in the next ring",
        file: "totem/recovery.rs",
        right: "self.outbox.rewind();",
        wrong: "if !PLANTED {
            self.outbox.rewind();
        }",
        test: FAULTS,
        seeds: 500,
        symptom: "misses messages of its own",
    },
    Bug {
        what: "after a lost message everything else is delivered, not only what survivors sent",
        file: "totem/recovery.rs",
        right: "if transitional.contains(&packet.sender) &&",
        wrong: "if (PLANTED || transitional.contains(&packet.sender)) &&",
        test: FAULTS,
        seeds: 500,
        symptom: ") after ",
    },
    Bug {
        what: "a token that comes again is taken again",
        file: "totem/token.rs",
        right: "if token.token_seq > self.current.token_seq {",
        wrong: "if token.token_seq > self.current.token_seq || PLANTED {",
        test: FAULTS,
        seeds: 100,
        symptom: ") after ",
    },
    Bug {
        what: "half of the votes are a majority",
        file: "quorum/mod.rs",
        right: "expected / 2 + 1 };",
        wrong: "expected / 2 + u32::from(!PLANTED) };",
        test: FAULTS,
        seeds: 100,
        symptom: "two partitions act",
    },
    Bug {
        what: "another electorate counts as soon as one member has stored it",
        file: "quorum/register/change.rs",
        right: "choice.chosen_by.iter().all(|node| self.has_stored(*node, choice.id))",
        wrong: "{
            let stored = choice.chosen_by.iter().filter(|node| self.has_stored(**node, choice.id));
            stored.count() >= if PLANTED { 1 } else { choice.chosen_by.len() }
        }",
        test: "changes::two_sides_never_act_whatever_changes",
        seeds: 500,
        symptom: "two partitions act",
    },
];
