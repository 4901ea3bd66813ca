//! Browser sessions and login links. They are kept in memory, so a restart ends them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{Identity, digest, new_secret};
use crate::error::Result;

/// A session ends this long after its last request.
const IDLE: Duration = Duration::from_secs(30 * 60);
/// A session ends this long after the login.
pub const LIFETIME: Duration = Duration::from_secs(12 * 3600);
const LINK_LIFETIME: Duration = Duration::from_secs(5 * 60);
/// The most sessions, and unused links, of one user. The oldest makes room.
const PER_USER: usize = 64;

struct Entry {
    user: String,
    csrf: String,
    created: Instant,
    used: Instant,
}

/// Entries by the digest of their secret.
type Entries = BTreeMap<String, Entry>;

#[derive(Default)]
pub struct Sessions {
    sessions: Entries,
    links: Entries,
    /// The digest and user of the link that the demo and the file viewer print.
    permanent: Option<(String, String)>,
}

fn is_valid(session: &Entry, now: Instant) -> bool {
    now < session.used + IDLE && now < session.created + LIFETIME
}

fn insert(entries: &mut Entries, user: &str, now: Instant) -> Result<String> {
    entries.retain(|_, entry| is_valid(entry, now));
    let own = || entries.iter().filter(|(_, entry)| entry.user == user);
    let oldest = own().min_by_key(|(_, entry)| entry.used).map(|(key, _)| key.clone());
    if let Some(oldest) = oldest.filter(|_| own().count() >= PER_USER) {
        entries.remove(&oldest);
    }
    let secret = new_secret()?;
    let entry = Entry { user: user.into(), csrf: new_secret()?, created: now, used: now };
    entries.insert(digest(&secret), entry);
    Ok(secret)
}

impl Sessions {
    /// Starts a session and returns the value of its cookie.
    pub fn open(&mut self, user: &str, now: Instant) -> Result<String> {
        insert(&mut self.sessions, user, now)
    }

    pub fn close(&mut self, id: &str) {
        self.sessions.remove(&digest(id));
    }

    pub fn find(&mut self, id: &str, now: Instant, is_activity: bool) -> Option<Identity> {
        let session =
            self.sessions.get_mut(&digest(id)).filter(|session| is_valid(session, now))?;
        if is_activity {
            session.used = now;
        }
        Some(Identity {
            user: session.user.clone(),
            csrf: Some(session.csrf.clone()),
            read_only: false,
        })
    }

    /// The secret of a link that logs in once.
    pub fn link(&mut self, user: &str, now: Instant) -> Result<String> {
        insert(&mut self.links, user, now)
    }

    /// The secret of a link that logs in for as long as the process runs.
    pub fn permanent_link(&mut self, user: &str) -> Result<String> {
        let secret = new_secret()?;
        self.permanent = Some((digest(&secret), user.into()));
        Ok(secret)
    }

    /// Uses a link up, and returns its user.
    pub fn redeem(&mut self, secret: &str, now: Instant) -> Option<String> {
        let key = digest(secret);
        let link = self.links.remove(&key).filter(|link| now < link.created + LINK_LIFETIME);
        let permanent = self.permanent.clone().filter(|(permanent, _)| *permanent == key);
        link.map(|link| link.user).or(permanent.map(|(_, user)| user))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_expires_when_idle_and_when_old() {
        let (mut all, start) = (Sessions::default(), Instant::now());
        let (idle, busy) = (all.open("a", start).unwrap(), all.open("a", start).unwrap());
        assert!(all.find(&idle, start + IDLE / 2, false).is_some());
        assert!(all.find(&idle, start + IDLE, true).is_none());
        let mut now = start;
        while now < start + LIFETIME {
            assert!(all.find(&busy, now, true).is_some());
            now += IDLE / 2;
        }
        assert!(all.find(&busy, now, true).is_none());
    }

    #[test]
    fn a_link_works_once_and_not_late() {
        let (mut all, now) = (Sessions::default(), Instant::now());
        let (first, second) = (all.link("a", now).unwrap(), all.link("a", now).unwrap());
        assert!(all.find(&first, now, true).is_none(), "a link is not a session");
        assert_eq!(all.redeem(&first, now).as_deref(), Some("a"));
        assert_eq!(all.redeem(&first, now), None);
        assert_eq!(all.redeem(&second, now + LINK_LIFETIME), None);
    }

    #[test]
    fn one_user_cannot_displace_another() {
        let (mut all, now) = (Sessions::default(), Instant::now());
        let other = all.open("b", now).unwrap();
        (0..3 * PER_USER).for_each(|_| drop(all.open("a", now).unwrap()));
        assert_eq!(all.sessions.len(), PER_USER + 1);
        assert!(all.find(&other, now, true).is_some());
    }
}
