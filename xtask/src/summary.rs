//! Condenses the output of `cargo test`: a line for each test program, the failures, and the totals.

use std::fmt;

/// The complete output, relative to the repository.
pub const LOG: &str = "target/tests.log";

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts([u32; 3]);

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [passed, failed, skipped] = self.0;
        write!(f, "{passed} passed, {failed} failed, {skipped} skipped")
    }
}

#[derive(Default)]
pub struct Summary {
    /// The program whose result is outstanding.
    program: Option<String>,
    /// Its report of failures has begun.
    is_failing: bool,
    pub total: Counts,
}

impl Summary {
    /// What to show for a line.
    pub fn read(&mut self, line: &str) -> Option<String> {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["Running", "unittests", .., file] => self.begin(file.rsplit(['/', '-']).nth(1)?),
            ["Running", source, _] | ["Doc-tests", source] => self.begin(source),
            ["test", "result:", _, passed, _, failed, _, skipped, .., time] => {
                let counts =
                    Counts([passed.parse().ok()?, failed.parse().ok()?, skipped.parse().ok()?]);
                let program = self.program.take()?;
                self.total.0.iter_mut().zip(counts.0).for_each(|(sum, count)| *sum += count);
                (counts != Counts::default()).then(|| format!("{program:32} {counts} ({time})"))
            }
            ["error:", "test" | "doctest", "failed,", ..] => {
                // A program that has crashed has printed no result.
                self.total.0[1] += u32::from(self.program.take().is_some());
                Some(line.into())
            }
            ["failures:"] => {
                self.is_failing = true;
                Some(line.into())
            }
            [] | ["ignored:", ..] => None,
            _ => (self.program.is_none() || self.is_failing).then(|| line.into()),
        }
    }

    fn begin(&mut self, program: &str) -> Option<String> {
        (self.program, self.is_failing) = (Some(program.into()), false);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_and_crashes_are_shown_and_counted() {
        let output = [
            "Compiling a",
            "Running unittests src/lib.rs (target/debug/deps/crm_core-1f)",
            "test fine ... ok",
            "failures:",
            "why",
            "test result: FAILED. 5 passed; 1 failed; 2 ignored; 0 measured; 0 filtered out; finished in 0.5s",
            "error: test failed, one",
            "Running tests/cli/main.rs (target/debug/deps/cli-2e)",
            "test fine ... ok",
            "error: test failed, two",
            "ignored: a: needs b",
        ];
        let mut summary = Summary::default();
        let shown = Vec::from_iter(output.iter().filter_map(|line| summary.read(line)));
        let result = format!("{:32} 5 passed, 1 failed, 2 skipped (0.5s)", "crm_core");
        assert_eq!(shown, [output[0], output[3], output[4], &result, output[6], output[9]]);
        assert_eq!(summary.total.to_string(), "5 passed, 2 failed, 2 skipped");
    }
}
