//! Typed facts of a cluster, read from its CIB. The scheduler, the daemon and the shell share them, and no other code
//! knows the names in `crm_config` and the status section.
//!
//! | module | subject |
//! | --- | --- |
//! | [`properties`] | cluster properties |
//! | [`attributes`] | changes of permanent and transient node attributes |
//! | [`change`] | what a new configuration renames and removes |
//! | [`ownership`] | which entries of the configuration are an operator's holds or an agent's records |
//! | [`status`] | the status section: nodes, operation history, fail counts, tickets, fencing |
//! | [`instances`] | the state of each resource instance, as the scheduler derives it from the history |
//! | [`checks`] | the requests by which a node asks a service whether it serves, and their answers |
//! | [`marks`] | what the coordinator has done about a service that could not serve on a node |

pub mod attributes;
pub mod change;
pub mod instances;
pub mod marks;
pub mod ownership;
pub mod properties;
pub mod status;
