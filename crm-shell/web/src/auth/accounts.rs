//! Whether the account behind a session, link or token may still be used.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crm_client::predict::now;
use nix::unistd::Uid;

use super::{Refusal, Result, users};
use crate::{lock, log, sys};

/// How long a successful check is reused.
const BELIEVED: Duration = Duration::from_secs(10);

/// A user. Someone who later gets the same name with another number is a different one.
#[derive(Clone, Debug, PartialEq)]
pub struct Account {
    pub name: String,
    pub uid: u32,
}

impl Account {
    /// The user who has this name now.
    pub fn named(name: &str) -> Result<Account> {
        let uid = users::uid_of(name);
        let uid = uid.ok_or_else(|| Refusal::NotFound(format!("there is no user {name}")))?;
        Ok(Account { name: name.into(), uid })
    }
}

/// The error is for the log.
pub type Verdict = std::result::Result<(), String>;

/// The system's checks of users. By default there are no passwords, and no account is closed.
#[derive(Default)]
pub struct Accounts {
    pub password: Option<fn(user: &str, password: &str, from: IpAddr) -> Verdict>,
    pub is_open: Option<fn(user: &str, from: IpAddr) -> Verdict>,
    /// When `is_open` has last passed, by user and address.
    pub passed: Mutex<BTreeMap<(u32, IpAddr), Instant>>,
}

/// Without its own service PAM uses `other`, which denies everyone on some systems; and only root can rely on it.
fn is_open_in_system(user: &str, from: IpAddr) -> Verdict {
    if Uid::effective().is_root() && sys::has_pam_service() {
        return sys::check_account(user, from);
    }
    match sys::account_expiry(user).is_some_and(|expiry| expiry <= now()) {
        true => Err("the account has expired".into()),
        false => Ok(()),
    }
}

impl Accounts {
    pub fn of_system() -> Accounts {
        Accounts {
            password: Some(sys::check_password),
            is_open: Some(is_open_in_system),
            passed: Mutex::default(),
        }
    }

    /// Refuses a user who was deleted, has left the group, or may not log in from this address any more.
    pub fn check(&self, account: &Account, from: IpAddr, now: Instant) -> Result<()> {
        let Account { name, uid } = account;
        if users::uid_of(name) != Some(*uid) {
            return Err(Refusal::Unauthorized(format!(
                "this credential belongs to {name} with the uid {uid}, and this node has no such user"
            )));
        }
        users::admit(name)?;
        let is_fresh = |at: &Instant| now < *at + BELIEVED;
        if lock(&self.passed).get(&(*uid, from)).is_some_and(is_fresh) {
            return Ok(());
        }
        self.is_open.map_or(Ok(()), |is_open| is_open(name, from)).map_err(|why| {
            log(&format!("refused {name} from {from}: {why}"));
            Refusal::Unauthorized(format!(
                "the account {name} is closed, or may not be used from {from}"
            ))
        })?;
        let mut passed = lock(&self.passed);
        passed.retain(|_, at| is_fresh(at));
        passed.insert((*uid, from), now);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_is_checked_again_later_and_for_each_address_and_number() {
        let (own, now) = (Account::named(users::own()).unwrap(), Instant::now());
        let (here, there) = ([192, 0, 2, 1].into(), [192, 0, 2, 2].into());
        let mut accounts = Accounts::default();
        assert_eq!(accounts.check(&own, here, now), Ok(()));
        assert!(accounts.check(&Account { uid: own.uid + 1, ..own.clone() }, here, now).is_err());
        accounts.is_open = Some(|_, _| Err("closed".into()));
        assert_eq!(accounts.check(&own, here, now + BELIEVED / 2), Ok(()));
        assert!(accounts.check(&own, there, now).is_err());
        assert!(accounts.check(&own, here, now + BELIEVED).is_err());
    }
}
