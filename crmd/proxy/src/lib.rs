//! Answers Pacemaker's commands on remote hosts.
//!
//! The daemon of a remote host listens under the names of Pacemaker's daemons, and forwards each client as a session
//! to the member that holds the connection. This crate translates the XML of those sessions into the requests that
//! local commands make ([`Cluster`]).
//!
//! | server | module | commands |
//! | --- | --- | --- |
//! | `cib_rw`, `cib_ro`, `cib_shm` | `cib` | `cibadmin`, `crm_attribute`, `crm_resource`, `crm_mon`, sbd |
//! | `attrd` | `attrd` | `attrd_updater`, `crm_attribute` |
//! | `crmd` | `controld` | `crm_node`, `crmadmin`, `crm_resource` |
//! | `stonith-ng` | `fenced` | `stonith_admin`, `crm_mon` |
//!
//! A remote host is less trusted than a member: `sessions` bounds what one connection can occupy.

mod attrd;
mod cib;
mod cluster;
mod controld;
mod fenced;
mod sessions;
#[cfg(test)]
mod tests;

pub use cluster::Cluster;
pub use sessions::serve;
