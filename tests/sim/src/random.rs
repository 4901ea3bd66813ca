//! Random numbers that depend only on a seed.

use std::collections::BTreeMap;

use crm_messaging::link::Random;

/// A small generator: the simulation must not depend on a library's choice of numbers.
pub struct Rng(u64);

impl Rng {
    /// The generator of a seed.
    pub fn new(seed: u64) -> Rng {
        Rng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 0xd1b5_4a32_d192_ed03)
    }

    /// The generator for one purpose. What is drawn for other purposes, and whether they exist, does not affect it.
    pub fn derive(seed: u64, purpose: &str) -> Rng {
        let mix = |state: u64, byte: u8| Rng(state ^ u64::from(byte)).bits();
        Rng(purpose.bytes().fold(Rng::new(seed).bits(), mix))
    }

    /// The next 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number below `bound`, or 0 if that is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.bits() % bound.max(1)
    }

    /// True in `chance` percent of the calls.
    pub fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }

    /// Random bytes that are the same in every run.
    pub(crate) fn into_random(mut self) -> Random {
        Box::new(move |bytes| {
            for chunk in bytes.chunks_mut(8) {
                let number = self.bits().to_le_bytes();
                chunk.copy_from_slice(&number[..chunk.len()]);
            }
            Ok(())
        })
    }
}

/// One generator for each purpose, all derived from one seed.
pub struct Generators {
    seed: u64,
    all: BTreeMap<&'static str, Rng>,
}

impl Generators {
    /// The generators of a seed.
    pub fn new(seed: u64) -> Generators {
        Generators { seed, all: BTreeMap::new() }
    }

    /// The generator for this purpose.
    pub fn of(&mut self, purpose: &'static str) -> &mut Rng {
        self.all.entry(purpose).or_insert_with(|| Rng::derive(self.seed, purpose))
    }

    /// Restarts a generator at a state that depends only on the seed and on `step`, however much it has drawn before.
    pub fn restart(&mut self, purpose: &'static str, step: &str) {
        self.all.insert(purpose, Rng::derive(self.seed, &format!("{purpose}: {step}")));
    }
}

/// Chooses one of several named options, each in proportion to its weight.
///
/// Every option draws its own lots from `key`, and the highest lot wins. So a new option changes only the choices that it
/// wins.
pub fn choose<'a, T>(key: u64, options: impl IntoIterator<Item = (&'a str, u64, T)>) -> Option<T> {
    let lots = options.into_iter().filter_map(|(name, weight, option)| {
        let mut rng = Rng::derive(key, name);
        Some(((0..weight).map(|_| rng.bits()).max()?, option))
    });
    lots.max_by_key(|(lot, _)| *lot).map(|(_, option)| option)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_for_one_purpose_shift_no_other() {
        let (mut quiet, mut busy) = (Generators::new(7), Generators::new(7));
        let delay = busy.of("delays").bits();
        let fault = quiet.of("faults").bits();
        assert_eq!(busy.of("faults").bits(), fault);
        assert_ne!(delay, fault);
        busy.of("faults").bits();
        [&mut quiet, &mut busy].into_iter().for_each(|all| all.restart("faults", "round 2"));
        assert_eq!(busy.of("faults").bits(), quiet.of("faults").bits());
    }

    #[test]
    fn a_new_option_takes_its_share_and_changes_no_other_choice() {
        let options = [("a", 1, 0), ("b", 3, 1), ("never", 0, 2), ("new", 4, 3)];
        let mut counts = [0_u32; 4];
        for key in 0..8_000 {
            let after = choose(key, options).unwrap();
            assert!(after == 3 || Some(after) == choose(key, options[..3].iter().copied()));
            counts[after] += 1;
        }
        let expected = [1_000, 3_000, 0, 4_000];
        assert!(counts.iter().zip(expected).all(|(n, e)| n.abs_diff(e) <= e / 10), "{counts:?}");
    }
}
