//! A digest of everything that the controllers of one run did, to compare two builds.
//!
//! With `SIM_DIGEST=1`, each simulated cluster prints one line when it is dropped. A refactoring
//! must leave these lines unchanged. `SIM_DIGEST=all` also prints what goes into the digest, so that
//! `diff` shows the first difference.

use std::fmt::Debug;
use std::hash::{DefaultHasher, Hasher};

use crm_messaging::group::NodeId;

pub struct Digest {
    seed: u64,
    hasher: DefaultHasher,
    records: u64,
    verbose: bool,
}

impl Digest {
    /// `None` unless `SIM_DIGEST` is set.
    pub fn from_env(seed: u64) -> Option<Digest> {
        let verbose = std::env::var_os("SIM_DIGEST")? == "all";
        Some(Digest { seed, hasher: DefaultHasher::new(), records: 0, verbose })
    }

    /// Adds an output of the controller on `node`, at the simulated time `now_ms`.
    pub fn record(&mut self, now_ms: u64, node: NodeId, output: &dyn Debug) {
        let line = format!("{now_ms} {node} {output:?}");
        self.hasher.write(line.as_bytes());
        self.records += 1;
        if self.verbose {
            println!("{line}");
        }
    }
}

impl Drop for Digest {
    fn drop(&mut self) {
        let hash = self.hasher.finish();
        println!("digest of seed {}: {hash:016x}, {} records", self.seed, self.records);
    }
}
