//! A CIB in a file. Who can read the file can read everything, so access control lists count only where somebody
//! asks for another user (`CIB_user`, `cibadmin -U`), as with Pacemaker's tools.

use std::cell::OnceCell;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crm_api::proto;
use crm_core::acl::{Denied, Policy};
use crm_core::cib::schema::validate;
use crm_core::cib::{Element, Version, parse};
use crm_core::model::attributes::{AttributeChange, set_attribute, set_utilization};
use crm_core::model::status::StatusMut;
use crm_core::model::status::history::Cleanup;
use crm_core::model::status::tickets::TicketChange;
use nix::unistd::{Group, User};

use super::{Access, AccessError, Note, Result, Sight, refuse_unfit, shadow, user_in_use};

/// A CIB that lives in a file. Each change is written whole, or not at all.
pub struct FileAccess {
    path: PathBuf,
    /// What standard input had, where that is the file (`-`): it can be read once.
    input: OnceCell<String>,
    /// The document, if it exists only in memory.
    memory: Option<Element>,
    /// For whom everything is asked, if that is somebody else.
    user: Option<String>,
}

impl FileAccess {
    /// Nothing is read before the first request.
    pub fn new(path: PathBuf) -> FileAccess {
        FileAccess { path, input: OnceCell::new(), memory: None, user: user_in_use() }
    }

    /// A document that behaves like a file, but exists only in memory.
    pub fn in_memory(cib: Element) -> FileAccess {
        FileAccess { path: "the CIB".into(), input: OnceCell::new(), memory: Some(cib), user: None }
    }

    fn is_input(&self) -> bool {
        self.path.as_os_str() == "-"
    }

    fn read(&self) -> Result<Element> {
        if let Some(cib) = &self.memory {
            return Ok(cib.clone());
        }
        if let Some(text) = self.input.get() {
            return self.parse(text);
        }
        let read = match self.is_input() {
            true => crate::files::read_document(None),
            false => crate::files::read_whole(&self.path),
        };
        let text = read.map_err(|source| AccessError::File { path: self.path.clone(), source })?;
        match self.is_input() {
            true => self.parse(self.input.get_or_init(|| text)),
            false => self.parse(&text),
        }
    }

    fn parse(&self, text: &str) -> Result<Element> {
        parse(text).map_err(|source| AccessError::Malformed { path: self.path.clone(), source })
    }

    fn policy(&self, cib: &Element) -> Option<Policy> {
        let name = self.user.as_ref()?;
        Policy::of(cib, name, |group| is_in_group(name, group))
    }

    /// The whole document that is meant by a change of what the user sees.
    fn completed(&self, current: &Element, changed: Element) -> Element {
        match self.policy(current) {
            Some(policy) => policy.completed(current, &changed),
            None => changed,
        }
    }

    /// Writes `cib` in place of `before`: as the daemon would, with a new epoch if the
    /// configuration differs, and not at all if nothing does.
    fn store(&mut self, before: &Element, mut cib: Element) -> Result<()> {
        if cib == *before {
            return Ok(());
        }
        if let Some(policy) = self.policy(before) {
            policy.allows(before, &cib).map_err(refused)?;
        }
        refuse_invalid(before, &cib)?;
        let bare = |e: &Element| {
            let mut e = e.clone();
            e.nodes_mut().clear();
            e
        };
        let configured = cib.child("configuration") != before.child("configuration")
            || bare(&cib) != bare(before);
        let version = Version::of(&cib);
        let next = if configured { version.next_epoch() } else { version.next_update() };
        next.write(&mut cib);
        self.write(&cib)
    }

    fn write(&mut self, cib: &Element) -> Result<()> {
        let text = cib.to_pretty();
        refuse_unfit(&text)?;
        if let Some(memory) = &mut self.memory {
            *memory = cib.clone();
            return Ok(());
        }
        if self.is_input() {
            return Err(AccessError::Refused("standard input cannot be changed".into()));
        }
        crate::files::rewrite(&self.path, text.as_bytes())
            .map_err(|source| AccessError::File { path: self.path.clone(), source })
    }
}

/// Whether a user of this machine is in a group.
pub fn is_in_group(user: &str, group: &str) -> bool {
    let Ok(Some(group)) = Group::from_name(group) else { return false };
    let primary = User::from_name(user).ok().flatten().is_some_and(|user| user.gid == group.gid);
    primary || group.mem.iter().any(|member| member == user)
}

/// A valid document stays valid. One that is not may be mended in steps, but what follows a schema
/// that we do not know is not ours to change.
fn refuse_invalid(before: &Element, after: &Element) -> Result<()> {
    let wrong = match validate(after) {
        Ok(violations) if violations.is_empty() => return Ok(()),
        Ok(_) if !validate(before).is_ok_and(|wrong| wrong.is_empty()) => return Ok(()),
        Ok(violations) => violations.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"),
        Err(name) => format!("there is no schema '{name}'"),
    };
    Err(AccessError::Invalid(format!("Update does not conform to the configured schema\n{wrong}")))
}

fn refused(denied: Denied) -> AccessError {
    AccessError::Denied(super::Denial::ByFile(Some(denied.to_string())))
}

impl Access for FileAccess {
    fn is_live(&self) -> bool {
        false
    }

    fn act_as(&mut self, user: &str) {
        self.user = Some(user.to_string()).filter(|name| !name.is_empty());
    }

    fn cib(&mut self) -> Result<Element> {
        let cib = self.read()?;
        match self.policy(&cib) {
            None => Ok(cib),
            Some(policy) => {
                policy.visible(&cib).ok_or(AccessError::Denied(super::Denial::ByFile(None)))
            }
        }
    }

    fn sight(&mut self) -> Result<Sight> {
        if self.user.is_none() {
            return Ok(Sight::Whole);
        }
        let cib = self.read()?;
        let is_partial = self.policy(&cib).is_some_and(|policy| !policy.sees_all(&cib));
        Ok(if is_partial { Sight::PartOf(cib) } else { Sight::Whole })
    }

    fn commit(&mut self, base: &Element, configuration: &Element, _command: &str) -> Result<()> {
        self.commit_noted(base, configuration, &Note::default())
    }

    fn commit_noted(&mut self, base: &Element, configuration: &Element, note: &Note) -> Result<()> {
        if note.trial.is_some() {
            return Err(AccessError::NeedsCluster("a commit with automatic rollback"));
        }
        let before = self.read()?;
        let mut current = self.cib()?;
        if current.child("configuration") != base.child("configuration") {
            return Err(AccessError::Stale(format!(
                "{} has changed since it was read",
                self.path.display()
            )));
        }
        super::take_versions(&mut current, base);
        *current.child_or_insert("configuration") = configuration.clone();
        shadow::record_renames(&mut current, &note.renames);
        self.store(&before, self.completed(&before, current))
    }

    fn replace(&mut self, base: &Element, document: &Element, _command: &str) -> Result<()> {
        let current = self.cib()?;
        if current != *base {
            return Err(AccessError::Stale(format!(
                "{} has changed since it was read",
                self.path.display()
            )));
        }
        let before = self.read()?;
        self.store(&before, self.completed(&before, document.clone()))
    }

    fn bump(&mut self) -> Result<()> {
        let mut cib = self.read()?;
        self.policy(&cib).map_or(Ok(()), |policy| policy.allows_bump(&cib)).map_err(refused)?;
        Version::of(&cib).next_epoch().write(&mut cib);
        self.write(&cib)
    }

    fn update_attribute(&mut self, update: &proto::AttributeUpdate) -> Result<()> {
        if update.delay_only {
            // Nothing waits in a file.
            return Ok(());
        }
        let mut cib = self.read()?;
        let before = cib.clone();
        let change = AttributeChange {
            node: &update.node,
            name: &update.name,
            value: update.value.as_deref(),
            delta: update.delta,
            transient: update.transient,
            set: &update.set,
        };
        let set = if update.utilization { set_utilization } else { set_attribute };
        if !set(&mut cib, &change) {
            return Err(AccessError::NotFound(format!("node '{}' is not known", update.node)));
        }
        self.store(&before, cib)
    }

    fn update_ticket(&mut self, update: &proto::TicketUpdate) -> Result<()> {
        let mut cib = self.read()?;
        let before = cib.clone();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let change = TicketChange {
            ticket: &update.ticket,
            set: update.set.iter().map(|(n, v)| (&**n, &**v)).collect(),
            unset: update.unset.iter().map(String::as_str).collect(),
            forget: update.forget,
            now: i64::try_from(now).unwrap_or(i64::MAX),
        };
        StatusMut::new(&mut cib).change_ticket(&change);
        self.store(&before, cib)
    }

    fn cleanup(&mut self, request: &proto::CleanupRequest) -> Result<Vec<String>> {
        let mut cib = self.read()?;
        let before = cib.clone();
        if request.fencing {
            let node = Some(request.node.as_str()).filter(|node| !node.is_empty());
            let forgotten = StatusMut::new(&mut cib).forget_fencing(node);
            self.store(&before, cib)?;
            return Ok(forgotten);
        }
        let proto::CleanupRequest { failed_only, interval_ms, ref operation, .. } = *request;
        let mut cleaned = Vec::new();
        for resource in std::iter::once(&request.resource).chain(&request.others) {
            let cleanup =
                Cleanup { resource, operation, interval_ms, failed_only, ..Cleanup::default() };
            cleaned.extend(StatusMut::new(&mut cib).clean_up_file(&request.node, &cleanup));
        }
        self.store(&before, cib)?;
        Ok(cleaned.iter().map(|(resource, node)| format!("{resource} on {node}")).collect())
    }

    fn fail(&mut self, _request: &proto::FailRequest) -> Result<()> {
        Err(AccessError::NeedsCluster("recording a failure"))
    }

    fn update_secret(&mut self, _update: &proto::SecretUpdate) -> Result<()> {
        Err(AccessError::NeedsCluster("secrets"))
    }

    fn fence(&mut self, _request: &proto::FenceRequest) -> Result<String> {
        Err(AccessError::NeedsCluster("fencing"))
    }

    fn state(&mut self, _wait: Option<Duration>) -> Result<proto::StateReply> {
        Err(AccessError::NeedsCluster("asking for the state of the daemon"))
    }

    fn events(&mut self, _query: &proto::EventQuery) -> Result<Vec<proto::Event>> {
        Err(AccessError::NeedsCluster("what has happened"))
    }

    fn inputs(&mut self) -> Result<proto::InputList> {
        Err(AccessError::NeedsCluster("the list of past transitions"))
    }

    fn input(&mut self, _name: &str) -> Result<Element> {
        Err(AccessError::NeedsCluster("a past transition"))
    }

    fn read_file(&mut self, _query: &proto::FileQuery) -> Result<Vec<proto::FileCopy>> {
        Err(AccessError::NeedsCluster("comparing files of nodes"))
    }

    fn reload(&mut self, _request: &proto::ReloadRequest) -> Result<Vec<proto::NodeReload>> {
        Err(AccessError::NeedsCluster("reading cluster.conf again"))
    }

    fn shutdown(&mut self, _back_within: Option<Duration>) -> Result<()> {
        Err(AccessError::NeedsCluster("stopping the daemon"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_on_a_changed_file_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cib.xml");
        let text = "<cib epoch='3'><configuration/><status/></cib>";
        std::fs::write(&path, text).unwrap();
        let mut access = FileAccess::new(path.clone());
        let base = access.cib().unwrap();
        let new = Element::new("configuration").with_child(Element::new("resources"));
        access.commit(&base, &new, "test").unwrap();
        assert_eq!(access.cib().unwrap().attr("epoch"), Some("4"));
        let stale = access.commit(&base, &Element::new("configuration"), "test");
        assert!(matches!(stale, Err(AccessError::Stale(_))));
        assert!(access.cib().unwrap().at(&["configuration", "resources"]).is_some());
    }

    #[test]
    fn what_follows_an_unknown_schema_is_not_changed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cib.xml");
        let text = "<cib epoch='3' validate-with='pacemaker-99'><configuration><crm_config/>\
                    <nodes/><resources/><constraints/></configuration><status/></cib>";
        std::fs::write(&path, text).unwrap();
        let mut access = FileAccess::new(path.clone());
        let base = access.cib().unwrap();
        let mut new = base.child("configuration").unwrap().clone();
        let mut node = Element::new("node");
        node.set_attr("id", "1");
        node.set_attr("uname", "n1");
        new.child_or_insert("nodes").push(node);
        let refused = access.commit(&base, &new, "test").unwrap_err().to_string();
        assert!(refused.contains("there is no schema 'pacemaker-99'"), "{refused}");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);

        let mut known = base.clone();
        known.set_attr("validate-with", "pacemaker-3.9");
        access.commit(&known, &new, "test").unwrap();
        assert_eq!(access.cib().unwrap().attr("validate-with"), Some("pacemaker-3.9"));
    }

    #[test]
    fn somebody_else_gets_what_the_lists_allow_him() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cib.xml");
        let text = "<cib epoch='1' validate-with='pacemaker-3.9' admin_epoch='0' num_updates='0'><configuration>\
            <crm_config><cluster_property_set id='o'><nvpair id='o1' name='enable-acl' value='true'/>\
            <nvpair id='o2' name='batch-limit' value='1'/></cluster_property_set></crm_config><nodes/>\
            <resources><primitive id='p' class='lsb' type='x'/></resources><constraints/><acls>\
            <acl_target id='eve'><role id='r'/></acl_target><acl_role id='r'>\
            <acl_permission id='r1' kind='write' reference='o2'/></acl_role></acls></configuration><status/></cib>";
        std::fs::write(&path, text).unwrap();
        let mut access = FileAccess::new(path.clone());
        access.act_as("eve");
        let base = access.cib().unwrap();
        assert!(base.find_id("o2").is_some() && base.find_id("p").is_none());
        let change = |id: &str| {
            let mut new = base.child("configuration").cloned().unwrap();
            new.find_id_mut("o")
                .unwrap()
                .push(Element::new("nvpair").with("id", "new").with("name", id).with("value", "2"));
            new
        };
        let denied = access.commit(&base, &change("stonith-enabled"), "test");
        assert!(matches!(denied, Err(AccessError::Denied(_))), "{denied:?}");
        let mut new = base.child("configuration").cloned().unwrap();
        new.find_id_mut("o2").unwrap().set_attr("value", "2");
        access.commit(&base, &new, "test").unwrap();
        let whole = FileAccess::new(path).read().unwrap();
        assert_eq!(whole.find_id("o2").unwrap().attr("value"), Some("2"));
        assert!(whole.find_id("p").is_some(), "what he does not see stays");
        access.act_as("nobody else");
        assert!(matches!(access.cib(), Err(AccessError::Denied(_))));
    }
}
