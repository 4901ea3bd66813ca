//! The rule about deleting a resource that runs.

use crm_assess::Situation;
use crm_core::cib::Element;
use crm_core::scheduler::model::{RscIx, Task};
use crm_language::Kind;
use crm_language::configuration::{Configuration, Object};
use crm_language::message::Message;
use crm_language::vocabulary::boolean;

use crate::client::{Client, WAIT};
use crate::error::Result;
use crate::predict::{Predictor, Snapshot};
use crate::resources;
use crate::resources::places::Places;

/// A request to delete objects by their names.
pub struct Deletion<'a> {
    /// The CIB that the draft was read from. A running cluster is asked again.
    pub base: &'a Element,
    /// What a batch has committed, if that is not written yet.
    pub committed: Option<&'a Configuration>,
    /// The configuration that has the objects.
    pub draft: &'a Configuration,
    /// Their IDs.
    pub ids: &'a [String],
    /// The configuration without them.
    pub result: &'a Configuration,
    /// Nothing is refused.
    pub force: bool,
}

/// A running resource that prevents a deletion.
#[derive(Debug)]
pub struct InUse {
    /// Its ID.
    pub id: String,
    /// What a forced deletion does, as the predicate of a sentence.
    pub if_forced: String,
    /// A stop has failed, so another request to stop it has no effect.
    pub is_blocked: bool,
}

/// What becomes of a running primitive that a configuration no longer has.
enum Fate {
    Stopped,
    StoppedAfterMaintenance,
    /// It keeps running because of this setting.
    Kept(&'static str),
}

impl Fate {
    fn under(configuration: &Configuration) -> Fate {
        let options = resources::status(&configuration.document()).options;
        let defaults = configuration.root().child("rsc_defaults").into_iter();
        let mut pairs = defaults.flat_map(Element::descendants);
        let is_managed = pairs.find(|pair| pair.attr("name") == Some("is-managed"));

        if !options.stop_orphans {
            Fate::Kept("removed resources are not stopped in this cluster")
        } else if is_managed.and_then(|pair| boolean(pair.attr("value")?)) == Some(false) {
            Fate::Kept("resources are unmanaged by default")
        } else if options.maintenance {
            Fate::StoppedAfterMaintenance
        } else {
            Fate::Stopped
        }
    }
}

/// The running resources among those of a deletion.
struct Running<'a> {
    managed: Vec<Object<'a>>,
    /// With `is-managed=false`, or in maintenance mode.
    unmanaged: Vec<Object<'a>>,
}

impl<'a> Deletion<'a> {
    /// A group is left out, because its members stay.
    fn resources(&self) -> impl Iterator<Item = Object<'a>> {
        let objects = self.ids.iter().filter_map(|id| self.draft.find_resource(id));
        objects.filter(|object| !matches!(object.kind, Kind::Group | Kind::Template))
    }

    /// A CIB with the configuration that is in force when the deletion is written.
    fn planned(&self, cib: &Element) -> Element {
        let mut planned = cib.clone();
        if let Some(committed) = self.committed {
            *planned.child_or_insert("configuration") = committed.root().clone();
        }
        planned
    }

    fn running(&self, cib: &Element) -> Running<'a> {
        let planned = self.planned(cib);
        let places = Places::of(&planned);
        let cluster = resources::status(&planned);

        // The scheduler takes a stop for done as soon as it has begun.
        let is_stopping = |leaf: RscIx| matches!(cluster[leaf].pending, Some((Task::Stop, _)));
        let resources = self.resources().filter(|object| {
            places.is_running(object.id)
                || resources::instances(&cluster, object.id).into_iter().any(is_stopping)
        });

        // It also calls a resource unmanaged whose stop has failed, or whose node is in maintenance.
        let is_released =
            |leaf: RscIx| cluster[leaf].meta.get("is-managed").and_then(boolean) == Some(false);
        let (unmanaged, managed) = resources.partition(|object| {
            cluster.options.maintenance
                || resources::instances(&cluster, object.id).into_iter().all(is_released)
        });
        Running { managed, unmanaged }
    }

    fn in_use(&self, object: &Object<'_>, cib: &Element) -> InUse {
        let is_removed = |id: &str| self.result.find_resource(id).is_none();
        let keeps_members = !crm_core::model::change::primitives(object.element).all(is_removed);

        let if_forced = match Fate::under(self.result) {
            _ if keeps_members && object.kind == Kind::Bundle => {
                "deletes only the bundle, and its primitive then runs outside a container".into()
            }
            _ if keeps_members => {
                "deletes only the clone, and one instance of its resource keeps running".into()
            }
            Fate::Stopped => "stops and deletes it".into(),
            Fate::StoppedAfterMaintenance => {
                "deletes it, and it is stopped when the maintenance ends".into()
            }
            Fate::Kept(why) => format!("deletes it and leaves it running, because {why}"),
        };

        let cluster = resources::status(&Situation::corrected(cib));
        let instances = resources::instances(&cluster, object.id);
        let is_blocked =
            instances.into_iter().any(|leaf| cluster[leaf].blocked && cluster[leaf].failed);
        InUse { id: object.id.into(), if_forced, is_blocked }
    }

    /// What an administrator would not expect of the primitives that are deleted while they run.
    fn caveat(&self, running: &Running<'_>) -> Option<Message> {
        if running.managed.is_empty() && running.unmanaged.is_empty() {
            return None;
        }

        let fate = Fate::under(self.result);
        let managed = running.managed.iter().filter(|_| !matches!(fate, Fate::Stopped));
        let primitives =
            running.unmanaged.iter().chain(managed).filter(|object| object.kind == Kind::Primitive);
        let ids: Vec<&str> = primitives.map(|object| object.id).collect();
        let first = ids.first()?;
        let ids = ids.join(", ");

        Some(match fate {
            Fate::Stopped => Message::warning(format!(
                "the cluster stops {ids}, because the deletion also ends the unmanaged state"
            ))
            .help("to leave a service running: 'maintenance on', delete it, 'resource cleanup NAME', 'maintenance off'"),
            Fate::StoppedAfterMaintenance => {
                Message::info(format!("the cluster stops {ids} when the maintenance ends")).help(
                    format!("to leave a service running, run 'crm resource cleanup {first}' before that"),
                )
            }
            Fate::Kept(why) => {
                Message::info(format!("the cluster leaves {ids} running, because {why}"))
            }
        })
    }
}

impl Client<'_> {
    /// Finds the resource that prevents a deletion: one that runs, is managed, and is not about to stop. As in crmsh, a
    /// group may always be dissolved. A stop that is under way is awaited.
    ///
    /// # Errors
    /// The CIB cannot be read, or the stop does not end in time.
    pub fn check_deletion(&mut self, deletion: &Deletion<'_>) -> Result<Option<InUse>> {
        if deletion.resources().next().is_none() {
            return Ok(None);
        }

        let is_live = self.access.is_live();
        let mut cib = if is_live { self.cib()? } else { deletion.base.clone() };
        let mut running = deletion.running(&cib);

        if !deletion.force && !running.managed.is_empty() {
            let mut in_use = self.first_that_stays(deletion, &cib, &running)?;
            if in_use.is_none() && is_live {
                self.wait(WAIT)?;
                cib = self.cib()?;
                running = deletion.running(&cib);
                in_use = match deletion.committed {
                    Some(_) => self.first_that_stays(deletion, &cib, &running)?,
                    None => running.managed.first().map(|object| deletion.in_use(object, &cib)),
                };
            }
            if in_use.is_some() {
                return Ok(in_use);
            }
        }

        if is_live && let Some(caveat) = deletion.caveat(&running) {
            self.report(caveat);
        }
        Ok(None)
    }

    /// The first managed resource that is predicted to keep running.
    fn first_that_stays(
        &mut self,
        deletion: &Deletion<'_>,
        cib: &Element,
        running: &Running<'_>,
    ) -> Result<Option<InUse>> {
        let snapshot = Snapshot::new(cib.clone());
        let settled = Predictor::new(self.access, &snapshot)?.settled(&deletion.planned(cib))?;

        let places = Places::of(&settled);
        let staying = running.managed.iter().find(|object| places.is_running(object.id));
        Ok(staying.map(|object| deletion.in_use(object, cib)))
    }
}
