//! keepalived's `FILE_CHECK`: a number in a local file changes the weight or fails the server.

use std::io::Read as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

/// A file with a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrackedFile {
    /// Where it is.
    pub path: PathBuf,
    /// The factor of the number. With 0, any number but 0 is a failure.
    pub weight: i32,
    /// Negates the weight; with a weight of 0, swaps success and failure.
    pub reverse: bool,
    /// The number while the file does not exist.
    pub initial: i64,
}

impl TrackedFile {
    /// What the number adds to the weight of the server.
    pub fn ask(&self) -> Result<i64, String> {
        let path = self.path.display();
        let value = self.read().map_err(|error| format!("cannot read {path}: {error}"))?;
        let change =
            value.saturating_mul(i64::from(self.weight) * if self.reverse { -1 } else { 1 });
        let fails = match self.weight {
            0 => (value == 0) == self.reverse,
            _ => change <= i64::from(i32::MIN),
        };
        if fails { Err(format!("{path} contains {value}")) } else { Ok(change) }
    }

    fn read(&self) -> std::io::Result<i64> {
        let mut options = std::fs::OpenOptions::new();
        let file = match options.read(true).custom_flags(nix::libc::O_NONBLOCK).open(&self.path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(self.initial),
            other => other?,
        };
        let mut bytes = Vec::new();
        file.take(128).read_to_end(&mut bytes)?;
        // As strtol(3): the number at the beginning, else 0.
        let text = String::from_utf8_lossy(&bytes);
        let text = text.trim_start();
        let digits = text.trim_start_matches(['-', '+']);
        let (radix, digits) = match digits.strip_prefix("0x") {
            Some(digits) => (16, digits),
            None => (if digits.starts_with('0') { 8 } else { 10 }, digits),
        };
        let digits = digits.chars().map_while(|c| c.to_digit(radix).map(i64::from));
        let value = digits.fold(0, |n: i64, d| n.saturating_mul(radix.into()).saturating_add(d));
        Ok(if text.starts_with('-') { -value } else { value })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_changes_the_weight_or_fails_the_server() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("value");
        let ask = |weight, reverse| {
            TrackedFile { path: path.clone(), weight, reverse, initial: 0 }.ask().ok()
        };
        assert_eq!([ask(2, false), ask(0, false), ask(0, true)], [Some(0), Some(0), None]);
        std::fs::write(&path, "-3\n").unwrap();
        assert_eq!([ask(2, false), ask(2, true), ask(0, false)], [Some(-6), Some(6), None]);
    }
}
