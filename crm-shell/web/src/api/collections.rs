//! `GET`, `PUT`, `PATCH` and `DELETE` for [typed](crate::typed) objects.

use crm_client::Edit;
use crm_client::deletion::{Deletion, InUse};
use crm_client::overview::{NodeRow, ResourceRow};
use crm_core::cib::Element;
use crm_core::model::status;
use crm_language::configuration::{Configuration, Object};
use crm_language::{Kind, secrets};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Call;
use super::route::Input;
use super::writes::{Applied, Options, Write};
use crate::error::{Code, Error, Result};
use crate::schema::{Describe, Shape};
use crate::typed::{self, Part, constraints, resources, settings};

/// The objects under one path.
pub(super) trait Collection {
    type Object: Part + Input + Serialize;
    const KINDS: &[Kind];
}

macro_rules! collections {
    ($($name:ident: $object:ty = $($kind:ident)*;)*) => {$(
        pub(super) struct $name;

        impl Collection for $name {
            type Object = $object;
            const KINDS: &[Kind] = &[$(Kind::$kind),*];
        }
    )*};
}

collections! {
    Resources: resources::Resource = Primitive Template Group Clone Master Bundle;
    Constraints: constraints::Constraint = Location Colocation Order Ticket;
    Nodes: settings::NodeEntry = Node;
    Tags: settings::ResourceTag = Tag;
    Alerts: settings::Alert = Alert;
    Acls: settings::Acl = Role AclTarget AclGroup;
    Properties: settings::Settings = Property;
    ResourceDefaults: settings::Settings = RscDefaults;
    OperationDefaults: settings::Settings = OpDefaults;
    Topology: settings::FencingTopology = Fencing;
}

/// A JSON merge patch (RFC 7396) for the object: it has the fields to change, and null for those to remove. Maps are
/// merged; lists are replaced.
#[derive(Deserialize, JsonSchema)]
pub struct MergePatch(Map<String, Value>);

fn merge(target: &mut Value, patch: Map<String, Value>) {
    let mut fields = target.as_object_mut().map(std::mem::take).unwrap_or_default();
    for (name, value) in patch {
        match value {
            Value::Null => drop(fields.remove(&name)),
            Value::Object(inner) => merge(fields.entry(name).or_insert(Value::Null), inner),
            value => drop(fields.insert(name, value)),
        }
    }
    *target = fields.into();
}

/// What the path of a request names.
struct Target<'a> {
    kinds: &'static [Kind],
    /// Empty for the properties, the defaults and the topology.
    id: &'a str,
}

impl<'a> Target<'a> {
    fn new(call: &'a Call, kinds: &'static [Kind]) -> Target<'a> {
        Target { kinds, id: call.parameter("id") }
    }

    fn is_single(&self) -> bool {
        self.kinds[0].is_set() || self.kinds[0] == Kind::Fencing
    }

    fn name(&self) -> &str {
        if self.is_single() { self.kinds[0].keyword() } else { self.id }
    }

    fn not_found(&self) -> Error {
        Error::not_found(format!("{} is not among the {}", self.id, self.kinds[0].section()))
    }

    /// Of several sets, it is the one that the shell writes to, or else the first that always applies.
    fn find<'c>(&self, configuration: &'c Configuration) -> Option<Object<'c>> {
        let mut all = configuration.objects();
        all.retain(|it| self.kinds.contains(&it.kind));
        if !self.is_single() {
            return all.into_iter().find(|it| it.element.attr("uname").unwrap_or(it.id) == self.id);
        }
        let usual = all.iter().find(|it| it.kind.default_id() == Some(it.id));
        // Other sets of properties belong to agents and commands.
        let is_plain =
            |it: &&Object<'_>| it.kind != Kind::Property && it.element.child("rule").is_none();
        usual.or(all.iter().find(is_plain)).cloned()
    }

    /// The element of an object that does not exist yet.
    fn blank(&self) -> Element {
        let (kind, id) = (self.kinds[0], self.kinds[0].default_id().unwrap_or(self.id));
        let element = Element::new(kind.tag());
        match kind {
            Kind::Fencing => element,
            Kind::Node => element.with("id", id).with("uname", id).with("type", "remote"),
            _ => element.with("id", id),
        }
    }

    /// The element with its secrets masked. The properties and defaults exist even if none is set.
    fn shown(&self, configuration: &Configuration, hidden: &[String]) -> Option<Element> {
        let found = self.find(configuration).map(|it| masked(it.element, hidden));
        let is_remote = || {
            self.kinds[0] == Kind::Node
                && configuration.all_node_names().iter().any(|it| it == self.id)
        };
        found.or_else(|| (self.is_single() || is_remote()).then(|| self.blank()))
    }

    /// The edit that makes the object what `value` says, if it is not yet.
    fn edit(&self, write: &Write<'_>, value: Value) -> Result<Option<Edit>> {
        if let Some(other) = value["id"].as_str().filter(|id| *id != self.id) {
            let text = format!("the body is about {other}, but the path names {}", self.id);
            return Err(Error::invalid(text).code(Code::InvalidEdit));
        }
        let old = self.shown(&write.changeset.draft.start, &write.connection.settings.hidden);
        // A member that the cluster does not know would be fenced.
        if old.is_none() && self.kinds[0] == Kind::Node {
            return Err(self.not_found());
        }
        let mut new = old.clone().unwrap_or_else(|| self.blank());
        typed::write(self.kinds[0], value, &mut new)?;
        let kind =
            self.kinds.iter().find(|kind| kind.tag() == new.name()).unwrap_or(&self.kinds[0]);
        Ok((old.as_ref() != Some(&new)).then_some(Edit::Put(*kind, new)))
    }
}

fn masked(element: &Element, hidden: &[String]) -> Element {
    let mut copy = element.clone();
    secrets::mask(&mut copy, hidden);
    copy
}

/// Makes an edit, except for what it would do to records, and with `keeps_holds` to holds.
fn stage(write: &mut Write<'_>, edit: Option<Edit>, keeps_holds: bool) -> Result<()> {
    let Write { connection, changeset, revision, holds, .. } = write;
    connection.with(|client| {
        *changeset = client.changeset(changeset.cib.clone(), revision, edit.as_slice())?;
        *holds = client.keep_owned(changeset, keeps_holds);
        Ok(())
    })
}

pub(super) fn list<C: Collection>(call: &Call) -> Result<Vec<C::Object>> {
    let mut connection = call.connect();
    let configuration = Configuration::new(&connection.cib()?.0);
    let own = configuration.objects().into_iter().filter(|it| C::KINDS.contains(&it.kind));
    Ok(own.map(|it| Part::read(&masked(it.element, &connection.settings.hidden))).collect())
}

pub(super) fn show<C: Collection>(call: &Call) -> Result<C::Object> {
    let (target, mut connection) = (Target::new(call, C::KINDS), call.connect());
    let configuration = Configuration::new(&connection.cib()?.0);
    let element = target.shown(&configuration, &connection.settings.hidden);
    Ok(Part::read(&element.ok_or_else(|| target.not_found())?))
}

pub(super) fn put<C: Collection>(
    call: &Call,
    options: Options,
    object: C::Object,
) -> Result<Applied> {
    let (target, mut write) = (Target::new(call, C::KINDS), Write::begin(call, options)?);
    let edit = target.edit(&write, serde_json::to_value(object)?)?;
    stage(&mut write, edit, true)?;
    write.subjects.insert(target.name().into());
    write.finish(&format!("put {}", target.name()))
}

pub(super) fn patch<C: Collection>(
    call: &Call,
    options: Options,
    patch: MergePatch,
) -> Result<Applied> {
    patch_target(
        &Target::new(call, C::KINDS),
        Write::begin(call, options)?,
        patch,
        Shape::request::<C::Object>,
    )
}

/// A patch that names a hold changes it.
fn patch_target(
    target: &Target<'_>,
    mut write: Write<'_>,
    patch: MergePatch,
    shape: Describe,
) -> Result<Applied> {
    let old = target.shown(&write.changeset.draft.start, &write.connection.settings.hidden);
    let mut value = typed::read(target.kinds[0], &old.ok_or_else(|| target.not_found())?)?;
    merge(&mut value, patch.0);
    let wrong = |text| Error::invalid(text).code(Code::InvalidEdit);
    shape().validate(&value, target.name()).map_err(wrong)?;
    let edit = target.edit(&write, value)?;
    stage(&mut write, edit, false)?;
    write.subjects.insert(target.name().into());
    write.finish(&format!("patch {}", target.name()))
}

pub(super) fn delete<C: Collection>(call: &Call, options: Options) -> Result<Applied> {
    delete_target(&Target::new(call, C::KINDS), Write::begin(call, options)?)
}

/// Why an object is not deleted without force, besides a resource that is known to run.
fn usage(cib: &Element, configuration: &Configuration, object: &Object<'_>) -> Option<String> {
    let id = object.element.attr("uname").unwrap_or(object.id);
    match object.kind {
        Kind::Node => status::node_states(cib).any(|state| state.name() == Some(id)).then(|| {
            format!("the cluster has a state for the node {id}; remove it from the cluster first")
        }),
        Kind::Template => {
            let all = configuration.objects();
            let user = all.iter().find(|it| it.element.attr("template") == Some(id))?;
            Some(format!("{} uses the template {id}, and would be deleted with it", user.id))
        }
        Kind::Group => None,
        kind if kind.is_resource() && crm_client::problems::require_status(cib).is_err() => {
            Some(format!("{id} may be running, which your access control lists do not let you see"))
        }
        _ => None,
    }
}

/// Refuses the staged deletion of a resource that runs.
fn require_unused(write: &mut Write<'_>, id: &str) -> Result<()> {
    let Write { connection, changeset, options, .. } = write;
    let deletion = Deletion {
        base: &changeset.cib,
        committed: None,
        draft: &changeset.draft.start,
        ids: &[id.into()],
        result: &changeset.draft.now,
        force: options.force,
    };

    match connection.with(|client| client.check_deletion(&deletion))? {
        None => Ok(()),
        Some(InUse { id, if_forced, .. }) => {
            let text = format!("{id} is running; stop it first, or use 'force', which {if_forced}");
            Err(Error::invalid(text).code(Code::InUse))
        }
    }
}

fn delete_target(target: &Target<'_>, mut write: Write<'_>) -> Result<Applied> {
    let start = write.changeset.draft.start.clone();
    if let Some(object) = target.find(&start) {
        if let Some(why) =
            usage(&write.changeset.cib, &start, &object).filter(|_| !write.options.force)
        {
            return Err(Error::invalid(format!("{why}, or use 'force'")).code(Code::InUse));
        }
        stage(&mut write, Some(Edit::Delete(object.kind, object.id.into())), false)?;
        if object.kind.is_resource() {
            require_unused(&mut write, object.id)?;
        }
        if target.find(&write.changeset.draft.now).is_some() {
            return Err(Error::invalid(format!(
                "{0} is what an agent or a fence handler has recorded; if it is certainly outdated, run 'crm configure delete {0}'",
                target.name()
            )));
        }
    } else if write.changeset.draft.is_partial {
        // It may only be hidden, so this user cannot be told that it is gone.
        return Err(target.not_found());
    }
    write.finish(&format!("delete {}", target.name()))
}

pub fn resource_states(call: &Call) -> Result<Vec<ResourceRow>> {
    Ok(call.connect().with(|client| client.overview())?.resources)
}

pub fn node_states(call: &Call) -> Result<Vec<NodeRow>> {
    Ok(call.connect().with(|client| client.overview())?.nodes)
}
