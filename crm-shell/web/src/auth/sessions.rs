//! Browser sessions and login links. They are kept in memory, so a restart ends them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::accounts::Account;
use super::{Result, digest, new_secret};

/// A session ends this long after its last request.
const IDLE: Duration = Duration::from_secs(30 * 60);
/// A session ends this long after the login.
pub const LIFETIME: Duration = Duration::from_secs(12 * 3600);
const LINK_LIFETIME: Duration = Duration::from_secs(5 * 60);
/// The most sessions, and unused links, of one user. The oldest makes room.
const PER_USER: usize = 64;
/// The part of its digest that names a session in lists.
const ID_LENGTH: usize = 8;

/// A session, or an unused link.
#[derive(Clone)]
pub struct Entry {
    pub account: Account,
    pub csrf: String,
    /// Where the user has logged in from; none for a link.
    pub address: Option<IpAddr>,
    pub created: Instant,
    pub used: Instant,
}

/// Entries by the digest of their secret.
type Entries = BTreeMap<String, Entry>;

#[derive(Default)]
pub struct Sessions {
    sessions: Entries,
    links: Entries,
    /// The digest and user of the link that the demo and the file viewer print.
    permanent: Option<(String, Account)>,
}

fn is_valid(session: &Entry, now: Instant) -> bool {
    now < session.used + IDLE && now < session.created + LIFETIME
}

fn insert(
    entries: &mut Entries,
    account: Account,
    address: Option<IpAddr>,
    now: Instant,
) -> Result<String> {
    entries.retain(|_, entry| is_valid(entry, now));
    let own = || entries.iter().filter(|(_, entry)| entry.account.name == account.name);
    let oldest = own().min_by_key(|(_, entry)| entry.used).map(|(key, _)| key.clone());
    if let Some(oldest) = oldest.filter(|_| own().count() >= PER_USER) {
        entries.remove(&oldest);
    }
    let secret = new_secret()?;
    let entry = Entry { account, csrf: new_secret()?, address, created: now, used: now };
    entries.insert(digest(&secret), entry);
    Ok(secret)
}

impl Sessions {
    /// Starts a session and returns the value of its cookie.
    pub fn open(&mut self, account: Account, address: IpAddr, now: Instant) -> Result<String> {
        insert(&mut self.sessions, account, Some(address), now)
    }

    pub fn close(&mut self, cookie: &str) {
        self.sessions.remove(&digest(cookie));
    }

    /// With `is_activity`, the session's idle timeout starts again.
    pub fn find(&mut self, cookie: &str, now: Instant, is_activity: bool) -> Option<Entry> {
        let session =
            self.sessions.get_mut(&digest(cookie)).filter(|session| is_valid(session, now))?;
        if is_activity {
            session.used = now;
        }
        Some(session.clone())
    }

    /// The open sessions with their IDs, which are not secret.
    pub fn list(&self, now: Instant) -> impl Iterator<Item = (&str, &Entry)> {
        let open = self.sessions.iter().filter(move |(_, session)| is_valid(session, now));
        open.map(|(key, session)| (&key[..ID_LENGTH], session))
    }

    /// Ends the sessions and links that `is_meant` selects by ID and user. Returns the number of sessions.
    pub fn end(&mut self, now: Instant, is_meant: impl Fn(&str, &str) -> bool) -> usize {
        let before = self.list(now).count();
        for entries in [&mut self.sessions, &mut self.links] {
            entries.retain(|key, entry| !is_meant(&key[..ID_LENGTH], &entry.account.name));
        }
        before - self.list(now).count()
    }

    /// The secret of a link that logs in once.
    pub fn link(&mut self, account: Account, now: Instant) -> Result<String> {
        insert(&mut self.links, account, None, now)
    }

    /// The secret of a link that logs in for as long as the process runs.
    pub fn permanent_link(&mut self, account: Account) -> Result<String> {
        let secret = new_secret()?;
        self.permanent = Some((digest(&secret), account));
        Ok(secret)
    }

    /// Uses a link up, and returns its user.
    pub fn redeem(&mut self, secret: &str, now: Instant) -> Option<Account> {
        let key = digest(secret);
        let link = self.links.remove(&key).filter(|link| now < link.created + LINK_LIFETIME);
        let permanent = self.permanent.clone().filter(|(permanent, _)| *permanent == key);
        link.map(|link| link.account).or(permanent.map(|(_, account)| account))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn account(name: &str) -> Account {
        Account { name: name.into(), uid: 1000 }
    }

    #[test]
    fn ending_the_sessions_of_a_user_also_ends_the_links() {
        let (mut all, now) = (Sessions::default(), Instant::now());
        let [a, b] = ["a", "b"].map(|name| all.open(account(name), HERE, now).unwrap());
        let link = all.link(account("a"), now).unwrap();
        assert_eq!(all.end(now, |_, user| user == "a"), 1);
        assert!(all.find(&a, now, true).is_none() && all.find(&b, now, true).is_some());
        assert_eq!(all.redeem(&link, now), None);
    }

    #[test]
    fn a_session_expires_when_idle_and_when_old() {
        let (mut all, start) = (Sessions::default(), Instant::now());
        let (idle, busy) = (
            all.open(account("a"), HERE, start).unwrap(),
            all.open(account("a"), HERE, start).unwrap(),
        );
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
        let (first, second) =
            (all.link(account("a"), now).unwrap(), all.link(account("a"), now).unwrap());
        assert!(all.find(&first, now, true).is_none(), "a link is not a session");
        assert_eq!(all.redeem(&first, now), Some(account("a")));
        assert_eq!(all.redeem(&first, now), None);
        assert_eq!(all.redeem(&second, now + LINK_LIFETIME), None);
    }

    #[test]
    fn one_user_cannot_displace_another() {
        let (mut all, now) = (Sessions::default(), Instant::now());
        let other = all.open(account("b"), HERE, now).unwrap();
        (0..3 * PER_USER).for_each(|_| drop(all.open(account("a"), HERE, now).unwrap()));
        assert_eq!(all.sessions.len(), PER_USER + 1);
        assert!(all.find(&other, now, true).is_some());
    }
}
