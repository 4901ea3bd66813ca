//! The client library: a cluster's state and problems, actions, and their predicted effects.
//!
//! The `crm` shell and the web console are front ends of this crate. It prints nothing: failures are an [`Error`], and
//! notes and warnings are returned by [`Client::take_messages`].
//!
//! | to | call |
//! | --- | --- |
//! | connect to the local daemon, or to the file in `CIB_file` | [`access::open`], [`Client::new`] |
//! | read the state | [`Client::overview`], [`Client::cib`], [`history`], [`incident`], [`revisions`] |
//! | predict or carry out an [`Action`] | [`Client::preview`], [`Client::apply`] |
//! | edit the configuration | [`Client::changeset`], [`Client::preview_changeset`], [`Client::commit_changeset`] |
//! | load a CIB of Pacemaker | [`Client::import`], [`Client::resume_import`] |
//! | make or restore a backup | [`Client::backup`], [`backup::Backup::onto`], [`Client::restore_if_empty`] |
//! | wait until the cluster is idle | [`Client::wait`] |
//!
//! ```
//! use crm_client::access::FileAccess;
//! use crm_client::{Action, Client, Error, Terms};
//!
//! # let cib = crm_core::cib::parse(
//! #     "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='7' num_updates='0'><configuration><crm_config/>\
//! #      <nodes/><resources><primitive id='db' class='systemd' type='db'/></resources><constraints/>\
//! #      </configuration><status/></cib>",
//! # )?;
//! let mut access = FileAccess::in_memory(cib);
//! let mut client = Client::new(&mut access);
//! let stop = Action::Stop(vec!["db".into()]);
//!
//! let cib = client.cib()?;
//! assert_eq!(client.preview(&cib, &stop)?.changes[0].id, "db");
//!
//! // Apply it only if nobody has committed since the preview.
//! let terms = Terms { expected: Some(client.revision(&cib)?), ..Terms::default() };
//! client.apply(&stop, terms.clone())?;
//! assert!(matches!(client.apply(&stop, terms), Err(Error::Outdated { .. })));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod access;
mod acl_filter;
mod action;
mod apply;
pub mod backup;
mod changeset;
mod client;
mod clock;
pub mod cluster_conf;
mod commit;
mod conflict;
pub mod contention;
mod copies;
pub mod dampening;
pub mod deletion;
pub mod describe;
pub mod dialog;
mod directors;
mod disabled_members;
mod error;
mod execute;
pub mod failure;
pub mod fence_test;
pub mod fencing;
pub mod files;
mod guard;
pub mod history;
pub mod import;
pub mod imported_files;
pub mod incident;
mod load;
pub mod neighbours;
mod node_addresses;
pub mod notifications;
mod outcome;
pub mod overview;
pub mod paths;
pub mod permissions;
pub mod plan;
pub mod predict;
mod preview;
pub mod problems;
mod question;
pub mod quorum;
pub mod reload;
pub mod replicas;
pub mod resources;
pub mod revisions;
pub mod service;
mod service_checks;
pub mod stdout;
pub mod summary;
pub mod sys;
pub mod systemd;
#[cfg(test)]
mod tests;

pub use action::{Action, Scope, TicketChange, ValueSet};
pub use apply::{Applied, Relocation, Reversion, value_owner};
pub use changeset::{Changeset, Edit};
pub use client::{Client, Observer, Settings, WAIT};
pub use commit::{Commit, Terms};
pub use error::{Error, Reason, Result};
pub use execute::{Guards, Watch, Watched};
pub use guard::{Objections, Planned};
pub use outcome::Before;
pub use preview::Preview;
pub use question::Question;
