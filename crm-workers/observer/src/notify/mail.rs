//! Mail through the host's `sendmail`, which adds the sender and keeps a queue of its own.

use crm_api::proto::StateReply;
use crm_client::notifications::sendmail;
use crm_core::redact::one_line;
use crm_lrm::process::Ending;

use super::Batch;
use super::channel::{Failure, TIMEOUT};
use crate::program;

/// `EX_DATAERR` and `EX_UNAVAILABLE`, with which a relay such as msmtp passes on a server's rejection.
const REFUSALS: [i32; 2] = [65, 69];
/// The most bytes of sendmail's output in a reason.
const MAX_OUTPUT: usize = 400;
/// With its delimiters and the header's name, an encoded word stays within the 76 columns of RFC 2047.
const MAX_WORD: usize = 54;

pub fn send(address: &str, batch: &Batch, sender: &StateReply) -> Result<(), Failure> {
    let path = sendmail().map_err(Failure::unavailable)?;

    // With -i, a line with a single dot does not end the message.
    match program::run(&path, &["-i", address], &text(address, batch, sender), TIMEOUT) {
        Ok(finished) => outcome(finished.ending, &finished.stderr),
        Err(error) => Err(Failure::unavailable(format!("sendmail: {error}"))),
    }
}

fn outcome(ending: Ending, stderr: &[u8]) -> Result<(), Failure> {
    let reason = match ending {
        Ending::Exited(0) => return Ok(()),
        Ending::Exited(status) => {
            let reason = format!("sendmail exited with status {status}: {}", joined(stderr));
            if REFUSALS.contains(&status) {
                return Err(Failure::Refused { reason });
            }
            reason
        }
        Ending::NotStarted(error) => format!("sendmail: {error}"),
        Ending::TimedOut => format!("sendmail has not ended within {} s", TIMEOUT.as_secs()),
        Ending::Signalled(_) | Ending::Aborted => "sendmail was killed".into(),
    };
    Err(Failure::unavailable(reason))
}

/// All lines count: msmtp prints the cause first, and ends with a summary.
fn joined(stderr: &[u8]) -> String {
    let output = String::from_utf8_lossy(stderr);
    let lines = output.lines().map(|line| line.trim().trim_start_matches("sendmail: "));
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    one_line(&lines.join("; "), MAX_OUTPUT).into_owned()
}

fn text(address: &str, batch: &Batch, sender: &StateReply) -> String {
    let subject = header_value(&batch.subject(sender));
    format!(
        "To: {address}\nSubject: {subject}\nAuto-Submitted: auto-generated\nMIME-Version: 1.0\n\
         Content-Type: text/plain; charset=UTF-8\nContent-Transfer-Encoding: 8bit\n\n{}",
        batch.body(sender)
    )
}

/// A header has only printable ASCII. Any other text becomes the encoded words of RFC 2047.
fn header_value(text: &str) -> String {
    let text = text.replace(char::is_control, " ");
    if text.is_ascii() && !text.contains("=?") {
        return text;
    }

    let mut words: Vec<String> = Vec::new();
    for character in text.chars() {
        let encoded = match character {
            ' ' => "_".into(),
            '!'..='~' if !"=?_".contains(character) => character.to_string(),
            _ => character.to_string().bytes().map(escaped).collect(),
        };
        match words.last_mut() {
            Some(word) if word.len() + encoded.len() <= MAX_WORD => word.push_str(&encoded),
            _ => words.push(encoded),
        }
    }
    format!("=?UTF-8?Q?{}?=", words.join("?=\n =?UTF-8?Q?"))
}

fn escaped(byte: u8) -> String {
    format!("={byte:02X}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::samples::{batch, message};

    #[test]
    fn the_text_of_an_agent_adds_no_header() {
        let hostile = "x\r\nBcc: a@b\n\n=?utf-8?b?eA==?= \u{2028}";
        let sender = StateReply { cluster_name: hostile.into(), ..StateReply::default() };

        let mail = text("root", &batch(vec![message("a", hostile, "")]), &sender);

        let headers = mail.split("\n\n").next().unwrap();
        assert_eq!(headers.lines().filter(|line| !line.starts_with(' ')).count(), 6, "{mail}");
        assert!(headers.is_ascii() && !headers.contains("=?utf") && !mail.contains('\r'), "{mail}");
    }

    #[test]
    fn a_subject_outside_ascii_is_encoded_in_whole_characters() {
        assert_eq!(header_value("[a] b_c?"), "[a] b_c?");
        assert_eq!(header_value("[Köln] a_b"), "=?UTF-8?Q?[K=C3=B6ln]_a=5Fb?=");

        let folded = format!("=?UTF-8?Q?a{}?=\n =?UTF-8?Q?=E2=82=AC?=", "=E2=82=AC".repeat(5));
        assert_eq!(header_value("a€€€€€€"), folded);
    }

    #[test]
    fn a_failure_has_the_cause_that_precedes_the_last_line() {
        let stderr = b"sendmail: server message: 550 no such user\nsendmail: could not send mail\n";
        let reason = |status| {
            format!(
                "sendmail exited with status {status}: server message: 550 no such user; \
                 could not send mail"
            )
        };
        assert_eq!(
            outcome(Ending::Exited(65), stderr),
            Err(Failure::Refused { reason: reason(65) })
        );
        assert_eq!(outcome(Ending::Exited(75), stderr), Err(Failure::unavailable(reason(75))));
    }
}
