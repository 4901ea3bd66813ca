//! Names and addresses from a name server.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{Outcome, Pattern, Route, broken};

const A: u16 = 1;
const PTR: u16 = 12;
const AAAA: u16 = 28;
/// Names of an answer may point to others; a loop must not hold us.
const JUMPS: usize = 64;

/// The types of record that a check can ask for.
pub const RECORDS: &[(&str, u16)] = &[
    ("A", A),
    ("NS", 2),
    ("CNAME", 5),
    ("SOA", 6),
    ("MX", 15),
    ("TXT", 16),
    ("AAAA", AAAA),
    ("RRSIG", 46),
    ("DNSKEY", 48),
];

/// A question for a name server.
#[derive(Clone, Debug)]
pub struct Dns {
    /// A name, or an address whose name is wanted.
    pub name: String,
    /// The type of record to ask for; then any answer without an error code passes. `None`: an address,
    /// or the name of one.
    pub record: Option<u16>,
    /// Ask by TCP.
    pub tcp: bool,
    /// One of the answers must look so; without it any will do.
    pub answer: Option<Pattern>,
}

impl Dns {
    /// Asks.
    pub async fn ask(&self, route: &Route) -> Outcome {
        // Answers to older questions are from other ports.
        let id = 0x6372;
        let question = self.question(id)?;
        let answer = if self.tcp {
            let mut stream = route.tcp().await?;
            let length = u16::try_from(question.len()).map_err(broken)?;
            let message = [&length.to_be_bytes()[..], &question].concat();
            stream.write_all(&message).await.map_err(broken)?;
            let length = stream.read_u16().await.map_err(broken)?;
            let mut answer = vec![0; usize::from(length)];
            stream.read_exact(&mut answer).await.map_err(broken)?;
            answer
        } else {
            let socket = route.udp()?;
            socket.send(&question).await.map_err(broken)?;
            let mut answer = vec![0; 4096];
            let length = socket.recv(&mut answer).await.map_err(broken)?;
            answer.truncate(length);
            answer
        };
        self.judge(&answer, id)
    }

    fn question(&self, id: u16) -> Result<Vec<u8>, String> {
        let (name, kind) = match self.name.parse() {
            _ if self.record.is_some() => (self.name.clone(), self.record.unwrap_or(A)),
            Ok(IpAddr::V4(v4)) => {
                let [a, b, c, d] = v4.octets();
                (format!("{d}.{c}.{b}.{a}.in-addr.arpa"), PTR)
            }
            Ok(IpAddr::V6(v6)) => {
                let digits = v6.octets().into_iter().rev();
                let digits = digits.map(|byte| format!("{:x}.{:x}.", byte & 15, byte >> 4));
                (digits.collect::<String>() + "ip6.arpa", PTR)
            }
            Err(_) => (self.name.clone(), A),
        };
        // Recursion is wanted; one question.
        let mut bytes = [&id.to_be_bytes()[..], &[1, 0, 0, 1, 0, 0, 0, 0, 0, 0]].concat();
        for label in name.split('.').filter(|label| !label.is_empty()) {
            let length = u8::try_from(label.len()).ok().filter(|length| *length < 64);
            bytes.push(length.ok_or_else(|| format!("\"{label}\" is too long for a name"))?);
            bytes.extend(label.as_bytes());
        }
        bytes.push(0);
        bytes.extend(kind.to_be_bytes());
        bytes.extend(1_u16.to_be_bytes());
        Ok(bytes)
    }

    fn judge(&self, answer: &[u8], id: u16) -> Outcome {
        let garbled = || "the answer is malformed".to_owned();
        let mut answers = read(answer, id).ok_or_else(garbled)??;
        let Some(wanted) = &self.answer else {
            let some = self.record.is_some() || !answers.is_empty();
            return if some { Ok(()) } else { Err(format!("it knows no {}", self.name)) };
        };
        if answers.iter().any(|answer| wanted.is_match(answer)) {
            return Ok(());
        }
        answers.truncate(5);
        Err(format!("{} is \"{}\" instead of \"{wanted}\"", self.name, answers.join(", ")))
    }
}

/// The addresses and names in an answer, or the server's refusal; `None` if it is garbled.
fn read(answer: &[u8], id: u16) -> Option<Result<Vec<String>, String>> {
    let two = |at: usize| Some(u16::from_be_bytes(*answer.get(at..)?.first_chunk()?));
    if two(0)? != id || answer.get(2)? & 0x80 == 0 {
        return None;
    }
    let refusals = ["", "a wrong question", "a failure of the server", "no such name"];
    match usize::from(answer.get(3)? & 15) {
        0 => {}
        code => {
            let why = refusals.get(code).map_or("a refusal", |why| *why);
            return Some(Err(format!("the answer is {why} ({code})")));
        }
    }
    let mut at = 12;
    for _ in 0..two(4)? {
        at = name(answer, at)?.1 + 4;
    }
    let mut found = Vec::new();
    for _ in 0..two(6)? {
        at = name(answer, at)?.1;
        let (kind, length) = (two(at)?, usize::from(two(at + 8)?));
        let data = answer.get(at + 10..at + 10 + length)?;
        match kind {
            A => found.push(Ipv4Addr::from(*data.first_chunk::<4>()?).to_string()),
            AAAA => found.push(Ipv6Addr::from(*data.first_chunk::<16>()?).to_string()),
            PTR => found.push(name(answer, at + 10)?.0),
            _ => {}
        }
        at += 10 + length;
    }
    Some(Ok(found))
}

/// The name that begins here, and where the next thing does.
fn name(answer: &[u8], mut at: usize) -> Option<(String, usize)> {
    let mut labels = Vec::new();
    let mut end = None;
    for _ in 0..JUMPS {
        let length = usize::from(*answer.get(at)?);
        match length {
            0 => return Some((labels.join("."), end.unwrap_or(at + 1))),
            1..64 => {
                let label = answer.get(at + 1..at + 1 + length)?;
                labels.push(String::from_utf8_lossy(label).into_owned());
                at += 1 + length;
            }
            _ => {
                end = end.or(Some(at + 2));
                at = (length & 0x3f) << 8 | usize::from(*answer.get(at + 1)?);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::mock;

    fn ask(name: &str, answer: Option<&str>) -> Dns {
        let answer = answer.map(|text| Pattern::new(text).unwrap());
        Dns { name: name.to_owned(), record: None, tcp: false, answer }
    }

    /// The question as it is, with this status and these records behind it.
    fn reply(question: &[u8], code: u8, records: &[&[u8]]) -> Vec<u8> {
        let mut answer = question.to_vec();
        answer[2] |= 0x80;
        answer[3] = code;
        answer[7] = u8::try_from(records.len()).unwrap();
        // Each begins with a pointer to the name in the question.
        answer.extend(records.iter().flat_map(|record| [&[0xc0, 12], *record].concat()));
        answer
    }

    const ADDRESS: &[u8] = &[0, 1, 0, 1, 0, 0, 0, 9, 0, 4, 10, 0, 0, 7];

    #[tokio::test]
    async fn one_of_the_answers_must_fit() {
        let known = || mock::udp(|question| reply(question, 0, &[ADDRESS]));
        assert_eq!(ask("www.example", None).ask(&known().await).await, Ok(()));
        assert_eq!(ask("www.example", Some("^10\\.")).ask(&known().await).await, Ok(()));
        let other = ask("www.example", Some("^11\\.")).ask(&known().await).await;
        assert_eq!(other.unwrap_err(), "www.example is \"10.0.0.7\" instead of \"^11\\.\"");
        let unknown = mock::udp(|question| reply(question, 3, &[])).await;
        let unknown = ask("www.example", None).ask(&unknown).await;
        assert_eq!(unknown.unwrap_err(), "the answer is no such name (3)");
    }

    #[tokio::test]
    async fn another_type_of_record_needs_no_address() {
        let soa = Dns { record: Some(6), ..ask("example.org", None) };
        let zone = mock::udp(|question| {
            reply(question, 5 * u8::from(!question.ends_with(&[6, 0, 1])), &[])
        });
        assert_eq!(soa.ask(&zone.await).await, Ok(()));
    }

    #[test]
    fn names_of_addresses_are_asked_backwards() {
        let question = ask("10.0.0.7", None).question(1).unwrap();
        assert_eq!(&question[12..], b"\x017\x010\x010\x0210\x07in-addr\x04arpa\0\0\x0c\0\x01");
        let record = [&[0, 12, 0, 1, 0, 0, 0, 9, 0, 5][..], b"\x03web\0"].concat();
        let answer = reply(&question, 0, &[&record]);
        assert_eq!(read(&answer, 1), Some(Ok(vec!["web".to_owned()])));
    }

    #[test]
    fn garbled_answers_are_no_answers() {
        let question = ask("a.b", None).question(1).unwrap();
        let answer = reply(&question, 0, &[ADDRESS]);
        for length in 0..answer.len() {
            assert_eq!(read(&answer[..length], 1), None, "{length}");
        }
        let mut endless = question.clone();
        endless[2] |= 0x80;
        endless[12..14].copy_from_slice(&[0xc0, 12]);
        assert_eq!(read(&endless, 1), None);
    }
}
