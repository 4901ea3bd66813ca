//! Histories that no daemon would record.

use super::*;

const CODES: &str = "started stopped stalled aborted stop-requested restart-announced suspected heard-again paused power-on \
    power-off lost left joined unresponsive quorum-lost quorum-gained lease-expired fencing-needed fencing-requested \
    fencing-ordered fenced fencing-failed confirmed-off transition-begun multiply-active output commit disk-failed cleanup \
    service-down state-ended term-begun service-state service-state service-state service-state disk-recovered attribute lost suspected transition-begun result result result result result result result result result result newer";

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }

    fn word(&mut self, list: &str) -> String {
        let mut all = names(list);
        all.swap_remove(self.below(all.len() as u64) as usize)
    }

    fn words(&mut self, list: &str) -> Vec<String> {
        names(list).into_iter().filter(|_| self.below(2) == 0).collect()
    }

    fn time(&mut self, usual: u64) -> u64 {
        match self.below(150) {
            0 => u64::MAX,
            1 => 0,
            _ => usual + self.below(3000),
        }
    }

    fn entry(&mut self, at: u64) -> Entry {
        const RESOURCES: &str = "ip app db:0 ping vm power gone n3 old";
        let event = Event {
            id: self.below(120),
            seq: self.time(0),
            causes: (0..self.below(4)).map(|_| self.below(130)).collect(),
            code: self.word(CODES),
            time_ms: self.time(T0 + at * 500),
            duration_ms: self.time(0),
            interval_ms: self.time(0) * self.below(2),
            node: self.word(ALL),
            resource: self.word(RESOURCES),
            action: self.word(
                "start start stop monitor promote demote migrate_to migrate_from reset crash hang up up down stuck stopped probing unknown removed quorate",
            ),
            exit_code: self.word("0 0 1 5 7 8 9 190 none").parse().ok(),
            failed: self.below(4) == 0,
            active: self.words(RESOURCES),
            nodes: self.words(ALL),
            promoted: self.words(RESOURCES),
            ..Event::default()
        };
        Entry {
            event,
            uncertainty_ms: Some(self.time(0) / 8).filter(|it| it % 9 > 0),
            recorded_by: self.words(ALL),
        }
    }
}

#[test]
fn cycles_missing_causes_and_wild_times_give_consistent_answers() {
    let (cib, mut outages) = (cib(), 0);
    for seed in 1..=150_u64 {
        let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let entries = (0..random.below(200)).map(|at| random.entry(at)).collect();
        let merged = Merged { entries, recorders: random.words(ALL), ..Merged::default() };
        let analysis = Analysis::new(&merged, Some(&cib).filter(|_| seed % 4 > 0), random.time(T0));
        for incident in &analysis.incidents {
            assert!(
                text(incident).lines().count() <= 28 && markdown(incident).starts_with("# "),
                "seed {seed}"
            );
            for it in &incident.outages {
                let phases: u64 = it.phases.named().iter().map(|it| it.1).sum();
                assert!(
                    it.at_least_ms <= it.at_most_ms && it.began.earliest_ms <= it.began.latest_ms,
                    "seed {seed}: {it:?}"
                );
                assert!(
                    it.kind == OutageKind::RanTwice || phases == it.at_most_ms,
                    "seed {seed}: {it:?}"
                );
                outages += 1;
            }
        }
        for history in analysis.periods(None, None) {
            let periods = &history.periods;
            assert!(periods.windows(2).all(|pair| pair[0].to_ms == pair[1].from_ms), "seed {seed}");
        }

        let availability = analysis.availability(Some(random.time(T0)), None);
        assert!(
            availability
                .services
                .iter()
                .all(|it| it.unplanned_ms + it.planned_ms <= it.observed_ms),
            "seed {seed}"
        );
    }
    assert!(outages > 100, "only {outages} outages were generated");
}
