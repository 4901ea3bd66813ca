//! Decides who a request comes from.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crm_client::predict::now;
use serde::{Deserialize, Serialize};

use super::accounts::{Account, Accounts};
use super::sessions::Sessions;
use super::throttle::Throttle;
use super::tokens::Tokens;
use super::{Credential, Identity, Refusal, Result, users};
use crate::{lock, log};

/// How often this node's tokens are synchronized with the cluster's.
const UPKEEP: Duration = Duration::from_secs(10);

/// By default only links log in, and nothing is stored.
#[derive(Default)]
pub struct Authority {
    pub accounts: Accounts,
    pub sessions: Mutex<Sessions>,
    pub throttle: Mutex<Throttle>,
    pub tokens: Tokens,
}

/// What a user logs in with.
#[derive(Deserialize, Serialize)]
pub enum Proof {
    Password { user: String, password: String },
    Link(String),
}

/// A new session.
#[derive(Deserialize, Serialize)]
pub struct Login {
    pub cookie: String,
    pub identity: Identity,
}

fn unauthorized(text: &str) -> Refusal {
    Refusal::Unauthorized(text.into())
}

impl Authority {
    /// The secret of a link that logs this process's user in for as long as the process runs.
    pub fn permanent_link(&self) -> Result<String> {
        lock(&self.sessions).permanent_link(Account::named(users::own())?)
    }

    /// Starts the thread that synchronizes the tokens. It logs a failure once, when it begins.
    pub fn start_upkeep(self: &Arc<Self>) -> std::io::Result<()> {
        let authority = self.clone();
        let work = move || {
            let mut last = Ok(());
            loop {
                let outcome = authority.tokens.synchronize(now());
                if let (Ok(()), Err(why)) = (&last, &outcome) {
                    log(&format!("API tokens are not synchronized with the other nodes: {why}"));
                }
                last = outcome;
                std::thread::sleep(UPKEEP);
            }
        };
        std::thread::Builder::new().name("tokens".into()).spawn(work).map(drop)
    }

    fn check_password(&self, user: &str, password: &str, address: IpAddr) -> Result<Account> {
        let check = self.accounts.password;
        let check =
            check.ok_or_else(|| unauthorized("open the link that was printed in the terminal"))?;
        lock(&self.throttle).attempt(address, user, Instant::now()).map_err(|wait| {
            Refusal::Throttled(format!(
                "too many failed logins; try again in {} s, or run 'crm web login'",
                wait.as_secs() + 1
            ))
        })?;
        let member = || users::admit(user).and_then(|()| Account::named(user));
        // The answer does not reveal which of the checks has failed.
        let account = check(user, password, address)
            .and_then(|()| member().map_err(|refusal| refusal.to_string()))
            .map_err(|why| {
                log(&format!("failed login from {address} as {user:?}: {why}"));
                unauthorized(
                    "wrong user name or password, or the user is not in the group haclient",
                )
            })?;
        lock(&self.throttle).succeeded(address, user);
        Ok(account)
    }

    pub fn log_in(&self, proof: &Proof, address: IpAddr) -> Result<Login> {
        let account = match proof {
            Proof::Password { user, password } => self.check_password(user, password, address)?,
            Proof::Link(secret) => {
                let account = lock(&self.sessions).redeem(secret, Instant::now());
                account.ok_or_else(|| {
                    unauthorized("this link has expired or was already used; 'crm web login' prints a new one")
                })?
            }
        };
        self.accounts.check(&account, address, Instant::now())?;
        let secret = lock(&self.sessions).open(account, address, Instant::now())?;
        let credential = Credential { is_token: false, secret, address };
        let identity = self.identify(&credential, true)?;
        if self.accounts.password.is_some() {
            log(&format!("{} logged in from {address}", identity.user));
        }
        Ok(Login { cookie: credential.secret, identity })
    }

    /// The user, while the credential and the account are valid. `is_activity` counts as a use of the credential.
    pub fn identify(&self, credential: &Credential, is_activity: bool) -> Result<Identity> {
        let Credential { is_token, secret, address } = credential;
        if *is_token {
            let (account, read_only) = self.tokens.find(secret, now())?;
            self.accounts.check(&account, *address, Instant::now())?;
            if is_activity {
                self.tokens.record_use(secret, now());
            }
            return Ok(Identity { user: account.name, uid: account.uid, csrf: None, read_only });
        }
        let session = lock(&self.sessions).find(secret, Instant::now(), is_activity);
        let session = session.ok_or_else(Refusal::no_credential)?;
        self.accounts.check(&session.account, *address, Instant::now()).inspect_err(|refusal| {
            if matches!(refusal, Refusal::Unauthorized(_)) {
                lock(&self.sessions).close(secret);
            }
        })?;
        let Account { name: user, uid } = session.account;
        Ok(Identity { user, uid, csrf: Some(session.csrf), read_only: false })
    }
}
