//! Limits password guessing, by client address and by user name.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::{Duration, Instant};

const WINDOW: Duration = Duration::from_secs(5 * 60);
pub const PER_ADDRESS: usize = 5;
const PER_USER: usize = 20;
const TOTAL: usize = 1000;

/// The recent attempts that have not succeeded, oldest first.
#[derive(Default)]
pub struct Throttle(VecDeque<(Instant, IpAddr, String)>);

impl Throttle {
    /// Counts an attempt before its password is checked, so that parallel attempts count too. The error is the time
    /// to wait.
    pub fn attempt(&mut self, address: IpAddr, user: &str, now: Instant) -> Result<(), Duration> {
        self.0.retain(|(at, ..)| now < *at + WINDOW);
        let user = super::digest(user);
        let wait = |limit: usize, counts: &dyn Fn(IpAddr, &str) -> bool| {
            let mut recent = self.0.iter().rev().filter(|(_, from, name)| counts(*from, name));
            recent.nth(limit - 1).map(|(at, ..)| *at + WINDOW - now)
        };
        let waits = [
            wait(PER_ADDRESS, &|from, _| from == address),
            wait(PER_USER, &|_, name| name == user),
            wait(TOTAL, &|_, _| true),
        ];
        if let Some(wait) = waits.into_iter().flatten().max() {
            return Err(wait);
        }
        self.0.push_back((now, address, user));
        Ok(())
    }

    /// Forgets the attempts of this user from this address. Guesses at other users' passwords still count.
    pub fn succeeded(&mut self, address: IpAddr, user: &str) {
        let user = super::digest(user);
        self.0.retain(|(_, from, name)| (*from, name) != (address, &user));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_are_limited_by_address_and_by_user() {
        let (mut throttle, now) = (Throttle::default(), Instant::now());
        let address = |n: usize| IpAddr::from([192, 0, 2, u8::try_from(n).unwrap()]);
        for n in 0..PER_USER {
            assert_eq!(throttle.attempt(address(n / PER_ADDRESS), "root", now), Ok(()));
        }
        throttle.succeeded(address(0), "alice");
        assert_eq!(throttle.attempt(address(0), "alice", now), Err(WINDOW));
        assert_eq!(throttle.attempt(address(99), "root", now), Err(WINDOW));
        assert_eq!(throttle.attempt(address(99), "alice", now), Ok(()));
        assert_eq!(throttle.attempt(address(0), "root", now + WINDOW), Ok(()));
    }
}
