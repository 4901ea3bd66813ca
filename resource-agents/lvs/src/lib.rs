//! Load balancing with the kernel's ipvs (Linux Virtual Server).
//!
//! [`table`] is what the kernel distributes and how two tables differ, [`kernel`] reads and changes it.
//! [`config`] says which services there should be, [`probe`] asks their servers, [`director`] decides who
//! gets connections, and [`run`] drives it all. [`keepalived`] parses the whole of a `keepalived.conf`.

pub mod command;
pub mod config;
pub mod director;
pub mod keepalived;
pub mod kernel;
pub mod probe;
pub mod run;
mod sys;
pub mod table;
