//! An entry of a directory, by LDAP.

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::{Outcome, Pattern, Route, broken, tls};

/// Bytes of one answer.
const LIMIT: usize = 256 << 10;

const BIND_ANSWER: u8 = 0x61;
const FOUND: u8 = 0x64;
const SEARCH_DONE: u8 = 0x65;

/// An entry that must be there.
#[derive(Clone, Debug)]
pub struct Ldap {
    /// Talk by TLS.
    pub tls: bool,
    /// Who asks; empty for nobody.
    pub user: String,
    /// That one's password.
    pub password: String,
    /// The name of the entry.
    pub base: String,
    /// What its full name must look like.
    pub name: Option<Pattern>,
}

/// An element of ASN.1 with its length in front.
fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len();
    let mut bytes = vec![tag];
    if let Ok(short @ 0..128) = u8::try_from(length) {
        bytes.push(short);
    } else {
        bytes.push(0x84);
        bytes.extend(u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    }
    bytes.extend(content);
    bytes
}

/// The first element: its tag, its content, and what follows it. `None` if it is not there as a whole.
pub(super) fn first(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (tag, rest) = bytes.split_first()?;
    let (length, rest) = rest.split_first()?;
    let (length, rest) = if *length < 128 {
        (usize::from(*length), rest)
    } else {
        let (digits, rest) = rest.split_at_checked(usize::from(length & 127))?;
        let length = digits
            .iter()
            .try_fold(0_usize, |all, digit| all.checked_mul(256)?.checked_add(usize::from(*digit)));
        (length?, rest)
    };
    let (content, rest) = rest.split_at_checked(length)?;
    Some((*tag, content, rest))
}

impl Ldap {
    /// Logs in and looks for the entry.
    pub async fn ask(&self, route: &Route) -> Outcome {
        if self.tls {
            self.talk(tls::connect(route, None).await?).await
        } else {
            self.talk(route.tcp().await?).await
        }
    }

    async fn talk(&self, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Outcome {
        let login = [
            element(2, &[3]),
            element(4, self.user.as_bytes()),
            element(0x80, self.password.as_bytes()),
        ];
        let message = [element(2, &[1]), element(0x60, &login.concat())];
        stream.write_all(&element(0x30, &message.concat())).await.map_err(broken)?;
        let mut heard = Vec::new();
        match answer(&mut stream, &mut heard).await? {
            (BIND_ANSWER, content) => succeeded(&content, "the login")?,
            _ => return Err("the answer is not LDAP".to_owned()),
        }
        stream.write_all(&self.search()).await.map_err(broken)?;
        let mut names = Vec::new();
        loop {
            match answer(&mut stream, &mut heard).await? {
                (FOUND, content) => {
                    let name = first(&content).map(|(_, name, _)| name).unwrap_or_default();
                    names.push(String::from_utf8_lossy(name).into_owned());
                }
                (SEARCH_DONE, content) => {
                    succeeded(&content, "the search")?;
                    break;
                }
                _ => {}
            }
        }
        let wanted = |name: &String| self.name.as_ref().is_none_or(|wanted| wanted.is_match(name));
        match names.first() {
            Some(name) if wanted(name) => Ok(()),
            Some(name) => Err(format!("the entry is \"{name}\"")),
            None => Err(format!("there is no entry \"{}\"", self.base)),
        }
    }

    /// Only this entry, whatever it is, and none of its attributes.
    fn search(&self) -> Vec<u8> {
        let search = [
            element(4, self.base.as_bytes()),
            element(10, &[0]),
            element(10, &[0]),
            element(2, &[1]),
            element(2, &[0]),
            element(1, &[0]),
            element(0x87, b"objectClass"),
            element(0x30, &element(4, b"1.1")),
        ];
        element(0x30, &[element(2, &[2]), element(0x63, &search.concat())].concat())
    }
}

/// The next answer: its kind and content.
async fn answer(
    stream: &mut (impl AsyncRead + Unpin),
    heard: &mut Vec<u8>,
) -> Result<(u8, Vec<u8>), String> {
    loop {
        if let Some((_, message, rest)) = first(heard) {
            let inner = first(message).and_then(|(_, _, after)| first(after));
            let (kind, content, _) = inner.ok_or("the answer is not LDAP")?;
            let found = (kind, content.to_vec());
            *heard = rest.to_vec();
            return Ok(found);
        }
        if heard.len() > LIMIT {
            return Err("the answer has no end".to_owned());
        }
        if stream.read_buf(heard).await.map_err(broken)? == 0 {
            return Err("the connection was closed before an answer came".to_owned());
        }
    }
}

/// A result begins with its code; then come a name and words for people.
fn succeeded(content: &[u8], what: &str) -> Outcome {
    let (_, code, rest) = first(content).ok_or("the answer is not LDAP")?;
    if code == [0] {
        return Ok(());
    }
    let words = first(rest).and_then(|(_, _, rest)| first(rest)).map(|(_, words, _)| words);
    let words = String::from_utf8_lossy(words.unwrap_or_default()).into_owned();
    let code = code.first().copied().unwrap_or_default();
    Err(format!("{what} failed with code {code} {words}").trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::mock;

    /// A directory that answers the login with this code, and knows one entry.
    async fn directory(code: u8) -> Route {
        let result =
            move |code| [element(10, &[code]), element(4, b""), element(4, b"no")].concat();
        let message = |kind, content: &[u8]| {
            element(0x30, &[element(2, &[1]), element(kind, content)].concat())
        };
        mock::tcp(move |mut stream| async move {
            let mut asked = [0; 512];
            let _ = stream.read(&mut asked).await.unwrap();
            stream.write_all(&message(BIND_ANSWER, &result(code))).await.unwrap();
            if stream.read(&mut asked).await.unwrap() > 0 {
                let entry = [element(4, b"dc=example"), element(0x30, b"")].concat();
                let both = [message(FOUND, &entry), message(SEARCH_DONE, &result(0))];
                stream.write_all(&both.concat()).await.unwrap();
            }
        })
        .await
    }

    fn entry(name: &str) -> Ldap {
        let name = Some(Pattern::new(name).unwrap());
        Ldap {
            tls: false,
            user: String::new(),
            password: String::new(),
            base: "dc=example".into(),
            name,
        }
    }

    #[tokio::test]
    async fn an_entry_is_looked_for() {
        assert_eq!(entry("^dc=ex").ask(&directory(0).await).await, Ok(()));
        let other = entry("^dc=com").ask(&directory(0).await).await;
        assert_eq!(other.unwrap_err(), "the entry is \"dc=example\"");
        let refused = entry("").ask(&directory(49).await).await;
        assert_eq!(refused.unwrap_err(), "the login failed with code 49 no");
    }

    #[test]
    fn lengths_are_short_or_long() {
        for length in [0, 127, 128, 70_000] {
            let bytes = element(4, &vec![7; length]);
            assert_eq!(first(&bytes), Some((4, &vec![7; length][..], &[][..])));
            assert_eq!(first(&bytes[..bytes.len() - 1]), None);
        }
        assert_eq!(first(&[4, 0x89, 255, 255, 255, 255, 255, 255, 255, 255, 255]), None);
    }
}
