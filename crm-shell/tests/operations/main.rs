//! What operators and their scripts rely on: the health verdict, older notation, and the released interface.

#![allow(clippy::unwrap_used)]

mod assess;
mod cluster;
mod corosync;
mod health;
mod notation;
#[path = "../../../tests/surface/snapshot.rs"]
mod snapshot;
mod surface;
mod units;
mod verdicts;
