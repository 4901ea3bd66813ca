//! What operators and their scripts rely on: the health verdict, older notation, and the released interface.

mod advice;
mod assess;
mod cluster;
mod corosync;
mod fencing;
mod findings;
mod health;
mod notation;
mod surface;
mod units;
mod verdicts;
