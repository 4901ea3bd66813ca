//! Sits between the shell's commands and the daemon. It refuses a commit on top of an unexpected revision, adds the
//! command and the reason to every commit, reads the CIB once for a request that only reads, and remembers the kind
//! of the last error, which the shell reduces to text.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use axum::http::StatusCode;
use crm_api::proto;
use crm_client::access::{Access, AccessError, Note, Result};
use crm_core::cib::attributes::{AttributeChange, set_attribute};
use crm_core::cib::{Element, Version};
use crm_shell::revision;

use crate::error::status_of;

/// What a request shares with its guard.
#[derive(Default)]
pub struct Terms {
    /// The revision that the first commit must be based on.
    pub expected: Option<String>,
    /// For commits that have no command and reason of their own.
    pub note: Note,
    /// The status and text of the last error.
    pub error: Option<(StatusCode, String)>,
}

pub struct Guard {
    pub inner: Box<dyn Access>,
    /// Answers for the revision history while `inner` is a scratch copy.
    pub history: Option<Box<dyn Access>>,
    /// Some if the CIB is read only once.
    pub cache: Option<Option<Element>>,
    pub terms: Rc<RefCell<Terms>>,
}

/// The revision of a CIB that was read from `access`. ACLs may hide the version attributes.
pub fn revision_of(cib: &Element, access: &mut dyn Access) -> Result<String> {
    if cib.attr("epoch").is_none() && access.is_live() {
        return Ok(revision::number(access.state(None)?.version));
    }
    let Version { admin_epoch, epoch, num_updates } = Version::of(cib);
    Ok(revision::number(Some(proto::Version { admin_epoch, epoch, num_updates })))
}

/// The text of a refusal because of a newer revision.
pub fn outdated(expected: &str, current: &str) -> String {
    format!(
        "the request is based on revision {expected}, but the configuration is now at revision {current}"
    )
}

impl Guard {
    fn noted<T>(&self, outcome: Result<T>) -> Result<T> {
        if let Err(error) = &outcome {
            self.terms.borrow_mut().error = Some((status_of(error), error.to_string()));
        }
        outcome
    }
}

/// Implements methods by calling the inner access.
macro_rules! forward {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&mut self, $($argument: $type),*) -> Result<$result> {
            let outcome = self.inner.$name($($argument),*);
            self.noted(outcome)
        })*
    };
}

impl Access for Guard {
    fn is_live(&self) -> bool {
        self.inner.is_live()
    }

    fn cib(&mut self) -> Result<Element> {
        if let Some(Some(cib)) = &self.cache {
            return Ok(cib.clone());
        }
        let outcome = self.inner.cib();
        if let (Some(cache), Ok(cib)) = (&mut self.cache, &outcome) {
            *cache = Some(cib.clone());
        }
        self.noted(outcome)
    }

    fn commit(&mut self, base: &Element, configuration: &Element, _command: &str) -> Result<()> {
        let note = self.terms.borrow().note.clone();
        self.commit_noted(base, configuration, &note)
    }

    fn commit_noted(&mut self, base: &Element, configuration: &Element, note: &Note) -> Result<()> {
        let expected = self.terms.borrow().expected.clone();
        if let Some(expected) = expected {
            let current = revision_of(base, self.inner.as_mut())?;
            if current != expected {
                // Not `Stale`, on which the shell would merge and try again.
                let text = outdated(&expected, &current);
                self.terms.borrow_mut().error = Some((StatusCode::CONFLICT, text.clone()));
                return Err(AccessError::Refused(text));
            }
        }
        let note = Note { command: self.terms.borrow().note.command.clone(), ..note.clone() };
        let outcome = self.inner.commit_noted(base, configuration, &note);
        if outcome.is_ok() {
            self.terms.borrow_mut().expected = None;
        }
        self.noted(outcome)
    }

    /// A permanent attribute is set by a commit, because only a commit has a base revision and a reason.
    fn update_attribute(&mut self, update: &proto::AttributeUpdate) -> Result<()> {
        if update.transient {
            let outcome = self.inner.update_attribute(update);
            return self.noted(outcome);
        }
        let base = self.cib()?;
        let mut changed = base.clone();
        let proto::AttributeUpdate { node, name, value, delta, set, .. } = update;
        let change = AttributeChange {
            node,
            name,
            value: value.as_deref(),
            delta: *delta,
            transient: false,
            set,
        };
        if !set_attribute(&mut changed, &change) {
            return self.noted(Err(AccessError::NotFound(format!("node '{node}' is not known"))));
        }
        self.commit(&base, changed.child_or_insert("configuration"), "")
    }

    fn revisions(&mut self, of: Option<proto::Version>) -> Result<proto::RevisionReply> {
        let outcome = self.history.as_mut().unwrap_or(&mut self.inner).revisions(of);
        self.noted(outcome)
    }

    forward! {
        confirm(version: proto::Version, note: &Note) -> ();
        bump() -> ();
        sight() -> crm_client::access::Sight;
        transient(name: &str) -> Vec<proto::Attribute>;
        update_ticket(update: &proto::TicketUpdate) -> ();
        update_secret(update: &proto::SecretUpdate) -> ();
        cleanup(request: &proto::CleanupRequest) -> Vec<String>;
        fail(request: &proto::FailRequest) -> ();
        fence(request: &proto::FenceRequest) -> String;
        state(wait: Option<Duration>) -> proto::StateReply;
        events(query: &proto::EventQuery) -> Vec<proto::Event>;
        inputs() -> proto::InputList;
        input(name: &str) -> Element;
        read_file(query: &proto::FileQuery) -> Vec<proto::FileCopy>;
        run_command(request: &proto::CommandRequest) -> Vec<proto::FileCopy>;
        reload(request: &proto::ReloadRequest) -> Vec<proto::NodeReload>;
        shutdown(back_within: Option<Duration>) -> ();
    }
}
