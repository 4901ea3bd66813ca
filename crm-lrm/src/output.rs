//! What an agent prints, kept within bounds.

use std::cmp::Reverse;
use std::collections::VecDeque;

use crm_scalar::condition::Condition;

/// How much of the beginning and of the end of each stream is kept.
pub const KEPT: usize = 64 * 1024;

/// The prefix by which an agent says why it failed (OCF 1.1 and Pacemaker).
const EXIT_REASON: &str = "ocf-exit-reason:";

/// The longest reason kept, in bytes: it goes into the replicated status.
const REASON_MAX: usize = 256;

/// The most bytes that the steps of a condition may have, as text.
const ADVICE_MAX: usize = 512;

/// How many conditions of one monitor are kept.
const MAX_CONDITIONS: usize = 16;

/// The first and the last [`KEPT`] bytes of a stream.
#[derive(Debug, Default)]
pub struct Captured {
    head: Vec<u8>,
    tail: VecDeque<u8>,
    dropped: u64,
}

impl Captured {
    /// Takes what was read.
    pub fn push(&mut self, mut bytes: &[u8]) {
        let room = KEPT.saturating_sub(self.head.len());
        if room > 0 {
            let (first, rest) = bytes.split_at(room.min(bytes.len()));
            self.head.extend_from_slice(first);
            bytes = rest;
        }
        if bytes.len() > KEPT {
            let (gone, last) = bytes.split_at(bytes.len() - KEPT);
            self.dropped += gone.len() as u64;
            bytes = last;
        }
        let excess = (self.tail.len() + bytes.len()).saturating_sub(KEPT);
        self.tail.drain(..excess);
        self.dropped += excess as u64;
        self.tail.extend(bytes);
    }

    /// The whole, with a line in the gap that says how much is missing.
    pub fn into_bytes(self) -> Vec<u8> {
        let mut bytes = self.head;
        if self.dropped > 0 {
            let gap = format!("\n[{} bytes left out]\n", self.dropped);
            bytes.extend_from_slice(gap.as_bytes());
        }
        bytes.extend(self.tail);
        bytes
    }
}

/// The last exit reason in what an agent wrote to standard error, one line, without control
/// characters; empty if there is none.
pub fn exit_reason(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    line_after(&text, EXIT_REASON)
}

/// The last error that an agent logged to standard error with `ocf_log`, in the form of [`exit_reason`].
pub fn last_error(stderr: &[u8]) -> String {
    line_after(&String::from_utf8_lossy(stderr), "ERROR: ")
}

/// The last line that is not empty, in the form of [`exit_reason`].
pub fn last_line(printed: &[u8]) -> String {
    let text = String::from_utf8_lossy(printed);
    as_reason(text.trim_end().lines().next_back().unwrap_or_default())
}

/// The first warnings that a built-in agent wrote to standard error, in the form of [`exit_reason`].
pub fn warnings(stderr: &[u8]) -> Vec<String> {
    const PREFIX: &str = "WARNING: ";
    const MOST: usize = 16;
    let text = String::from_utf8_lossy(stderr);
    let lines = text.lines().filter(|line| line.starts_with(PREFIX));
    lines.take(MOST).map(|line| line_after(line, PREFIX)).collect()
}

/// The conditions that a monitor wrote to standard error, the worst first. Their texts pass through `mask`, and then have the
/// form of [`exit_reason`].
pub fn conditions(stderr: &[u8], mask: impl Fn(&str) -> String) -> Vec<Condition> {
    let mut all = Condition::all_in(&String::from_utf8_lossy(stderr));
    all.sort_by_key(|condition| Reverse(condition.severity));
    let omitted = all.split_off(all.len().min(MAX_CONDITIONS));

    for Condition { text, advice, .. } in &mut all {
        *text = as_reason(&mask(text));

        // A command that is cut could do something else, so the advice is then only a sentence.
        if advice.has_commands() && advice.to_string().len() <= ADVICE_MAX {
            advice.texts_mut().for_each(|text| *text = mask(text).replace(char::is_control, ""));
        } else {
            *advice = as_reason(&mask(&advice.to_string())).into();
        }
    }

    all.extend(omitted.first().map(|worst| {
        let text = format!("its agent has reported {} further conditions", omitted.len());
        Condition::omitted(worst.severity, text)
    }));
    all
}

fn line_after(text: &str, prefix: &str) -> String {
    let Some((_, reason)) = text.rsplit_once(prefix) else { return String::new() };
    as_reason(reason.lines().next().unwrap_or_default())
}

fn as_reason(line: &str) -> String {
    let line = line.trim();
    let mut kept = String::new();
    for c in line.chars().filter(|c| !c.is_control() && !matches!(c, '\u{fffe}' | '\u{ffff}')) {
        if kept.len() + c.len_utf8() > REASON_MAX {
            break;
        }
        kept.push(c);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_masked_and_bounded_and_the_worst_stay() {
        let printed = "crm-condition:notice\tdrained\t\tx\n".repeat(20)
            + "crm-condition:oops\r\ncrm-condition:critical\tlogin\t\thush is \x1brefused\r\n";
        let all = conditions(printed.as_bytes(), |text| text.replace("hush", "***"));
        assert_eq!((&*all[0].text, &*all[1].code), ("*** is refused", "invalid-condition"));
        assert_eq!(
            (all.len(), &*all[16].text),
            (17, "its agent has reported 6 further conditions")
        );
    }

    #[test]
    fn short_output_is_kept_as_it_is() {
        let mut captured = Captured::default();
        captured.push(b"one\n");
        captured.push(b"two\n");
        assert_eq!(captured.into_bytes(), b"one\ntwo\n");
    }

    #[test]
    fn long_output_keeps_both_ends_and_says_what_is_missing() {
        for chunk in [1, 1000, 65536, 300_000] {
            let all: Vec<u8> = (0..300_000_u32).map(|i| b'a' + (i % 26) as u8).collect();
            let mut captured = Captured::default();
            for part in all.chunks(chunk) {
                captured.push(part);
            }
            let kept = captured.into_bytes();
            let gap = format!("\n[{} bytes left out]\n", 300_000 - 2 * KEPT);
            assert_eq!(kept.len(), 2 * KEPT + gap.len(), "in chunks of {chunk}");
            assert!(kept.starts_with(&all[..KEPT]));
            assert!(kept.ends_with(&all[300_000 - KEPT..]));
        }
    }

    #[test]
    fn the_last_logged_error_is_found() {
        let stderr = b"Dec 25 ERROR: first\nDec 25 ERROR: unknown directive\nDec 25 INFO: done\n";
        assert_eq!(last_error(stderr), "unknown directive");
        assert_eq!(last_error(b"Dec 25 INFO: done"), "");
    }

    #[test]
    fn the_last_exit_reason_counts() {
        let stderr =
            b"noise\nocf-exit-reason:first\nmore\nocf-exit-reason: no such disk \x1b[1m\nend";
        assert_eq!(exit_reason(stderr), "no such disk [1m");
        assert_eq!(exit_reason("ocf-exit-reason:a\u{ffff}\u{fffe}b".as_bytes()), "ab");
        assert_eq!(exit_reason(b"nothing to say"), "");
        assert_eq!(
            exit_reason(format!("ocf-exit-reason:{}", "ü".repeat(999)).as_bytes()).len(),
            256
        );
    }
}
