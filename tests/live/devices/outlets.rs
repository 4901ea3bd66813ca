//! What a device switches, and how it behaves.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How a device behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mood {
    /// It does what it says.
    Honest,
    /// It says that it has switched, and has not.
    Lies,
    /// It never answers an order.
    Hangs,
    /// It switches when nobody waits any more.
    Late,
    /// It knows another password.
    Denies,
    /// Nobody is there.
    Absent,
}

/// Later than the tests wait.
pub const LATE: Duration = Duration::from_secs(45);
const FOR_EVER: Duration = Duration::from_secs(3600);

/// The outlets 1 to 3 of a device, all with power at first.
pub struct Outlets {
    pub mood: Mood,
    on: Mutex<BTreeMap<String, bool>>,
}

impl Outlets {
    pub fn new(mood: Mood) -> Arc<Outlets> {
        let on = ["1", "2", "3"].map(|name| (name.to_owned(), true)).into();
        Arc::new(Outlets { mood, on: Mutex::new(on) })
    }

    /// All, each with its state.
    pub fn all(&self) -> BTreeMap<String, bool> {
        self.on.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether an outlet has power, if there is one of that name.
    pub fn is_on(&self, name: &str) -> Option<bool> {
        self.all().get(name).copied()
    }

    /// Does what its mood makes of an order.
    pub fn switch(&self, name: &str, on: bool) {
        match self.mood {
            Mood::Lies => return,
            Mood::Hangs => std::thread::sleep(FOR_EVER),
            Mood::Late => std::thread::sleep(LATE),
            Mood::Honest | Mood::Denies | Mood::Absent => {}
        }
        if let Some(state) = self.on.lock().unwrap_or_else(PoisonError::into_inner).get_mut(name) {
            *state = on;
        }
    }
}
