//! What is wrong with a replica, and what to do about it.

use std::fmt;

use crm_scalar::step::Advice;

/// A problem of a replica, with advice for the administrator.
///
/// The first step of `advice` is the next one, so it must never give up data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Defect {
    /// What is wrong.
    pub text: String,
    /// What to do.
    pub advice: Advice,
}

impl Defect {
    /// A defect with its advice.
    pub fn new(text: impl Into<String>, advice: impl Into<Advice>) -> Self {
        Self { text: text.into(), advice: advice.into() }
    }
}

/// The form for an action's exit reason.
impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.text, self.advice)
    }
}
