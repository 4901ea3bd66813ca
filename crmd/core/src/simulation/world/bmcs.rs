//! A power switch for each host, which an agent operates in separate steps: log in, off, on and confirm.

use std::collections::BTreeMap;

use super::Ms;

/// How many sessions a BMC has.
const SESSIONS: usize = 4;
/// A session that its agent has not closed expires after this time, as in IPMI.
const SESSION_TIMEOUT: Ms = 60_000;

/// How long the steps take.
#[derive(Clone, Copy, Debug)]
pub struct Model {
    pub login: Ms,
    /// The time without power in a reboot.
    pub dark: Ms,
    /// From the last switching to the agent's exit.
    pub confirmation: Ms,
    /// It reboots only in one request, as with `method=cycle`.
    pub cycles: bool,
}

impl Model {
    /// It can confirm before the ring has missed its target.
    pub const HYPERVISOR: Model = Model { login: 20, dark: 100, confirmation: 50, cycles: false };
    pub const IPMI: Model = Model { login: 500, dark: 2_000, confirmation: 2_000, cycles: false };
    /// With `power_wait=4`.
    pub const SLOW_IPMI: Model =
        Model { login: 1_000, dark: 4_000, confirmation: 2_500, cycles: false };
    pub const CYCLING: Model = Model { cycles: true, ..Model::IPMI };
    /// A host can boot and join while its agent logs in.
    pub const SLOW_LOGIN: Model = Model { login: 9_000, ..Model::IPMI };

    /// The step of an action that follows `done`, or the login, and the time until it.
    pub fn next(&self, action: &str, done: Option<Step>) -> (Ms, Step) {
        match (done, action) {
            (None, "on") => (self.login, Step::On),
            (None, _) => (self.login, Step::Off),
            (Some(Step::Off), "reboot") => (self.dark, Step::On),
            (Some(_), _) => (self.confirmation, Step::Confirm),
        }
    }
}

/// What an agent does after its login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Off,
    On,
    Confirm,
}

/// An agent that is killed drops this without logging out.
#[derive(Debug)]
pub struct Session(u64);

/// The sessions of all BMCs.
#[derive(Default)]
pub struct Bmcs {
    /// The host of each open session, and when it expires.
    sessions: BTreeMap<u64, (String, Ms)>,
    logins: u64,
}

impl Bmcs {
    /// None if the BMC of this host has no free session.
    pub fn log_in(&mut self, host: &str, now: Ms) -> Option<Session> {
        self.sessions.retain(|_, (_, expires)| now < *expires);
        if self.sessions.values().filter(|(of, _)| of == host).count() >= SESSIONS {
            return None;
        }
        self.logins += 1;
        self.sessions.insert(self.logins, (host.to_string(), now + SESSION_TIMEOUT));
        Some(Session(self.logins))
    }

    pub fn log_out(&mut self, session: Session) {
        self.sessions.remove(&session.0);
    }
}

#[test]
fn abandoned_sessions_block_one_bmc_until_they_expire() {
    let mut bmcs = Bmcs::default();
    let mut open: Vec<Session> = (0..SESSIONS).map(|_| bmcs.log_in("n1", 0).unwrap()).collect();
    assert!(bmcs.log_in("n1", 0).is_none() && bmcs.log_in("n2", 0).is_some());
    bmcs.log_out(open.remove(0));
    assert!(bmcs.log_in("n1", 0).is_some());
    assert!(bmcs.log_in("n1", SESSION_TIMEOUT - 1).is_none());
    assert!(bmcs.log_in("n1", SESSION_TIMEOUT).is_some());
}
