//! Incidents: what has happened, why, and for how long services were down.
//!
//! INTERFACE, implementation follows:
//!
//! pub struct Analysis { pub incidents: Vec<Incident> /* oldest first */, pub notes: Vec<String> /* limits of the history */, .. }
//! pub fn read(history: &mut History, access: &mut dyn Access) -> Result<Analysis>;   // masks with history.secrets; Denied under ACLs
//! impl Analysis {
//!     pub fn find(&self, name: &str) -> Result<&Incident>;                           // "last", or a prefix of an ID
//!     pub fn between(&self, from_ms: Option<u64>, to_ms: Option<u64>) -> impl Iterator<Item = &Incident>;
//!     pub fn availability(&self, from_ms: Option<u64>, to_ms: Option<u64>) -> Availability;
//! }
//! pub fn complete(incident: &Incident, history: &mut History, access: &mut dyn Access) -> Incident; // adds placements[].why, to_do
//! pub fn text(incident: &Incident) -> String;      // one screen
//! pub fn line(incident: &Incident) -> String;
//! pub fn markdown(incident: &Incident) -> String;

mod types;

pub use types::*;
