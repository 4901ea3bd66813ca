//! One-time tokens, each in a file of its own, so that the command that makes one and the daemon that
//! takes it need no lock.

use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use ring::rand::{SecureRandom, SystemRandom};

use super::{JoinError, SecretName, name_of};

/// How long a token is good.
pub const LIFE: Duration = Duration::from_secs(30 * 60);
/// For so long it is said of an old one that it has expired.
const REMEMBERED: Duration = Duration::from_secs(24 * 60 * 60);

/// 128 random bits that let one machine join.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Token([u8; 16]);

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, byte) in self.0.iter().enumerate() {
            let dash = if at > 0 && at % 4 == 0 { "-" } else { "" };
            write!(f, "{dash}{byte:02x}")?;
        }
        Ok(())
    }
}

/// A text is no token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a token has 32 hexadecimal digits, as 'crm cluster token' prints them")]
pub struct NoToken;

impl FromStr for Token {
    type Err = NoToken;

    fn from_str(text: &str) -> Result<Token, NoToken> {
        let digits: Vec<u8> = text.bytes().filter(|b| !matches!(b, b'-' | b' ')).collect();
        let mut bytes = [0; 16];
        if digits.len() != 32 || !digits.iter().all(u8::is_ascii_hexdigit) {
            return Err(NoToken);
        }
        for (byte, pair) in bytes.iter_mut().zip(digits.chunks(2)) {
            let pair = std::str::from_utf8(pair).map_err(|_| NoToken)?;
            *byte = u8::from_str_radix(pair, 16).map_err(|_| NoToken)?;
        }
        Ok(Token(bytes))
    }
}

impl Token {
    /// The secret itself.
    pub fn secret(&self) -> &[u8] {
        &self.0
    }
}

/// The tokens of this node.
#[derive(Clone, Debug)]
pub struct Tokens {
    directory: PathBuf,
}

impl Tokens {
    /// Kept in the state directory.
    pub fn new(state_dir: &std::path::Path) -> Tokens {
        Tokens { directory: state_dir.join("tokens") }
    }

    fn file(&self, name: &SecretName) -> PathBuf {
        let name: String = name.iter().map(|byte| format!("{byte:02x}")).collect();
        self.directory.join(name)
    }

    /// Makes a token that is good for [`LIFE`] from `now` (since the epoch).
    ///
    /// # Errors
    /// It cannot be stored, or there are no random bytes.
    pub fn make(&self, now: Duration) -> std::io::Result<Token> {
        self.make_for("", now)
    }

    /// The same for the machine with this name, or for any if it is empty.
    ///
    /// # Errors
    /// See [`make`](Self::make).
    pub fn make_for(&self, machine: &str, now: Duration) -> std::io::Result<Token> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        for old in fs::read_dir(&self.directory)?.flatten() {
            let expires = fs::read_to_string(old.path()).ok().and_then(|t| read(&t)).map(|t| t.1);
            if expires.is_none_or(|at| at + REMEMBERED < now) {
                fs::remove_file(old.path())?;
            }
        }
        let mut bytes = [0; 16];
        let drawn = SystemRandom::new().fill(&mut bytes);
        drawn.map_err(|_| std::io::Error::other("no random bytes"))?;
        let token = Token(bytes);
        let path = self.file(&name_of(token.secret()));
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        writeln!(file, "{token} {} {machine}", (now + LIFE).as_secs())?;
        file.sync_all()?;
        Ok(token)
    }

    /// The token of that name.
    ///
    /// # Errors
    /// There is none, or its time is over.
    pub fn find(&self, name: &SecretName, now: Duration) -> Result<Token, JoinError> {
        let text = fs::read_to_string(self.file(name)).map_err(|_| JoinError::Unknown)?;
        let (token, expires) = read(&text).ok_or(JoinError::Unknown)?;
        // A clock that was set back must not make it last.
        if now >= expires || now + LIFE < expires {
            return Err(JoinError::Expired);
        }
        Ok(token)
    }

    /// The name that a token was made for, if any.
    pub fn machine(&self, token: &Token) -> Option<String> {
        let text = fs::read_to_string(self.file(&name_of(token.secret()))).ok()?;
        text.split_whitespace().nth(2).map(String::from)
    }

    /// It was used: nobody else joins with it. `false`: somebody was faster.
    pub fn spend(&self, token: &Token) -> bool {
        fs::remove_file(self.file(&name_of(token.secret()))).is_ok()
    }

    /// Runs `admit` while no other caller can use the token, which stays valid if `admit` fails. Returns `None`, without
    /// running it, if another caller has the token.
    pub fn spend_on<E>(
        &self,
        token: &Token,
        admit: impl FnOnce() -> Result<(), E>,
    ) -> Option<Result<(), E>> {
        let file = self.file(&name_of(token.secret()));
        let claimed = file.with_extension("claimed");
        fs::rename(&file, &claimed).ok()?;
        let result = admit();
        // A file that is left admits nobody, and is removed with the expired tokens.
        let _ = if result.is_ok() { fs::remove_file(claimed) } else { fs::rename(claimed, file) };
        Some(result)
    }
}

fn read(text: &str) -> Option<(Token, Duration)> {
    let mut words = text.split_whitespace();
    let (token, expires) = (words.next()?, words.next()?);
    Some((token.parse().ok()?, Duration::from_secs(expires.parse().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_of_two_simultaneous_joins_is_admitted_and_a_refusal_keeps_the_token() {
        let directory = tempfile::tempdir().unwrap();
        let tokens = Tokens::new(directory.path());
        let token = tokens.make(Duration::ZERO).unwrap();
        assert_eq!(tokens.spend_on(&token, || Err("no quorum")), Some(Err("no quorum")));
        let second = || tokens.spend_on(&token, || Err("admitted twice"));
        assert_eq!(tokens.spend_on(&token, || second().unwrap_or(Ok(()))), Some(Ok(())));
        assert_eq!(second(), None);
    }

    #[test]
    fn a_token_is_good_once_and_for_half_an_hour() {
        let directory = tempfile::tempdir().unwrap();
        let tokens = Tokens::new(directory.path());
        let at = |minutes: u64| Duration::from_secs(1_000_000 + minutes * 60);
        let token = tokens.make(at(0)).unwrap();
        assert_eq!(token.to_string().parse(), Ok(token));
        let name = name_of(token.secret());
        assert_eq!(tokens.find(&name, at(29)).unwrap(), token);
        assert!(matches!(tokens.find(&name, at(30)), Err(JoinError::Expired)));
        assert!(matches!(tokens.find(&[0; 8], at(1)), Err(JoinError::Unknown)));
        assert!(tokens.spend(&token) && !tokens.spend(&token));
        assert!(matches!(tokens.find(&name, at(1)), Err(JoinError::Unknown)));
        let old = tokens.make(at(0)).unwrap();
        tokens.make(at(60 * 30)).unwrap();
        assert!(!tokens.spend(&old), "it was cleared away");
        assert_eq!("12".parse::<Token>(), Err(NoToken));
    }
}
