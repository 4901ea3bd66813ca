//! The levels of the shell, one folder each.

pub mod assist;
pub mod cib;
pub mod cibstatus;
pub mod cluster;
pub mod configure;
pub mod corosync;
pub mod history;
pub mod maintenance;
pub mod navigate;
pub mod node;
pub mod options;
pub mod ra;
pub mod repair;
pub mod resource;
pub mod root;
pub mod sbd;
pub mod script;
pub mod site;
pub mod template;
#[cfg(test)]
mod tests;
