//! A configuration as a person keeps it in a file, and the edits that a person makes.

use std::collections::{BTreeMap, BTreeSet};

use crm_sim::Rng;

pub fn below(random: &mut Rng, bound: usize) -> usize {
    random.below(bound as u64).try_into().unwrap()
}

#[derive(Clone, Debug)]
pub struct Member {
    /// It stays the same through a rename.
    pub key: String,
    /// The table of agents knows what its agent manages, and that it ignores the ID. The others keep their state by the ID.
    pub is_known: bool,
    pub id: String,
    pub thing: String,
    /// Further parameters.
    pub options: String,
}

/// A primitive or a group, possibly in a clone.
#[derive(Clone, Debug)]
pub struct Service {
    pub members: Vec<Member>,
    pub group: Option<String>,
    pub clone: Option<String>,
    pub is_promotable: bool,
    /// The number of the service that it starts after, and whether it also runs with that.
    pub base: Option<(usize, bool)>,
}

impl Service {
    pub fn id(&self) -> &str {
        self.clone.as_ref().or(self.group.as_ref()).unwrap_or(&self.members[0].id)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit {
    RenameMember,
    RenameService,
    /// A new member gets the ID of a renamed one.
    ReuseId,
    Regroup,
    RemoveMember,
    RemoveService,
    /// With the service that it starts after.
    RemoveStack,
    /// By a new resource with other parameters, for the same thing.
    Replace,
    Insert,
    Reorder,
    Wrap,
    Change,
    Break,
}

impl Edit {
    pub const ALL: [Edit; 13] = [
        Edit::RenameMember,
        Edit::RenameService,
        Edit::ReuseId,
        Edit::Regroup,
        Edit::RemoveMember,
        Edit::RemoveService,
        Edit::RemoveStack,
        Edit::Replace,
        Edit::Insert,
        Edit::Reorder,
        Edit::Wrap,
        Edit::Change,
        Edit::Break,
    ];

    pub fn is_rename(self) -> bool {
        matches!(self, Edit::RenameMember | Edit::RenameService)
    }
}

#[derive(Clone, Debug, Default)]
pub struct Site {
    pub services: BTreeMap<usize, Service>,
    names: usize,
}

impl Site {
    pub fn draw(random: &mut Rng) -> Site {
        let mut site = Site::default();
        for number in 0..2 + below(random, 3) {
            let mut members = Vec::from_iter((0..=below(random, 3)).map(|_| site.member(random)));
            for at in 1..members.len() {
                let option = format!(" needs={}", members[at - 1].thing);
                members[at].options += &option;
            }
            let group = (members.len() > 1).then(|| site.name("group"));
            let clone = (below(random, 4) == 0).then(|| site.name("clone"));
            let base = (number > 0 && below(random, 2) == 0)
                .then(|| (below(random, number), below(random, 2) == 0));
            site.services.insert(
                number,
                Service {
                    is_promotable: clone.is_some() && group.is_none(),
                    members,
                    group,
                    clone,
                    base,
                },
            );
        }
        site
    }

    fn name(&mut self, stem: &str) -> String {
        self.names += 1;
        format!("{stem}{}", self.names)
    }

    fn member(&mut self, random: &mut Rng) -> Member {
        let options = if below(random, 2) == 0 { " slow=1" } else { "" };
        let id = self.name("r");
        let is_known = below(random, 2) == 0;
        Member { key: id.clone(), is_known, id, thing: self.name("thing"), options: options.into() }
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.services.values().flat_map(|it| &it.members)
    }

    /// Returns the numbers of the services that it has edited; none if the edit does not fit the one that it has drawn.
    pub fn edit(&mut self, edit: Edit, random: &mut Rng) -> Option<BTreeSet<usize>> {
        let [number, other] = [(); 2].map(|()| below(random, self.services.len()));
        let mut service = self.services.get(&number)?.clone();
        let (at, has_several) = (below(random, service.members.len()), service.members.len() > 1);
        let mut edited = BTreeSet::from([number]);
        match edit {
            Edit::RenameMember => service.members[at].id = self.name("r"),
            Edit::RenameService => {
                let members = service
                    .members
                    .iter_mut()
                    .map(|it| &mut it.id)
                    .filter(|_| below(random, 2) == 0);
                service
                    .group
                    .iter_mut()
                    .chain(&mut service.clone)
                    .chain(members)
                    .for_each(|id| *id = self.name("new"));
            }
            Edit::ReuseId if has_several => {
                let id = std::mem::replace(&mut service.members[at].id, self.name("r"));
                service.members.push(Member { id, ..self.member(random) });
            }
            Edit::Regroup if has_several && other != number => {
                self.services
                    .get_mut(&other)
                    .filter(|it| it.group.is_some())?
                    .members
                    .push(service.members.remove(at));
                edited.insert(other);
            }
            Edit::RemoveMember if has_several => _ = service.members.remove(at),
            Edit::RemoveService => service.members.clear(),
            Edit::RemoveStack => {
                self.services.remove(&service.base?.0);
                edited.insert(service.base?.0);
                service.members.clear();
            }
            Edit::Replace => {
                let member = &mut service.members[at];
                member.id = self.name("r");
                member.options = " new=1".into();
                if !member.is_known {
                    member.key = member.id.clone();
                }
            }
            Edit::Insert if has_several => service.members.insert(at, self.member(random)),
            Edit::Reorder if has_several => service.members.rotate_left(1),
            Edit::Wrap if service.clone.is_none() => service.clone = Some(self.name("clone")),
            Edit::Change => service.members[at].options += &format!(" {}=1", self.name("option")),
            Edit::Break if at + 1 < service.members.len() => {
                service.members[at].options += " broken=1"
            }
            _ => return None,
        }
        self.services.insert(number, service);
        self.services.retain(|_, it| !it.members.is_empty());
        Some(edited)
    }

    /// The things of these services, and of those that constraints tie to them.
    pub fn things_around(&self, mut numbers: BTreeSet<usize>) -> BTreeSet<&str> {
        let ties = Vec::from_iter(
            self.services.iter().filter_map(|(number, it)| Some((*number, it.base?))),
        );
        for (number, (base, is_colocated)) in ties.iter().cycle().take(ties.len().pow(2)) {
            if numbers.contains(base) || *is_colocated && numbers.contains(number) {
                numbers.extend([number, base]);
            }

            // As in Pacemaker 2.1.5, the services behind a clone with a blocked instance restart together.
            let is_sibling_touched =
                ties.iter().any(|(other, (own, _))| own == base && numbers.contains(other));
            if is_sibling_touched && self.has_blocked_instance(*base) {
                numbers.insert(*number);
            }
        }
        numbers
            .iter()
            .filter_map(|it| self.services.get(it))
            .flat_map(|it| &it.members)
            .map(|it| &*it.thing)
            .collect()
    }

    /// Whether a service is a clone that follows a promotion, so that it cannot start on the other nodes.
    fn has_blocked_instance(&self, number: usize) -> bool {
        let clone = self.services.get(&number).filter(|service| service.clone.is_some());
        let base = clone.and_then(|clone| self.services.get(&clone.base?.0));
        base.is_some_and(|base| base.is_promotable)
    }

    /// The services that order constraints connect with these, in either direction.
    pub fn connect(&self, numbers: &mut BTreeSet<usize>) {
        for (number, service) in self.services.iter().cycle().take(self.services.len().pow(2)) {
            let Some((base, _)) = service.base else { continue };
            if numbers.contains(number) || numbers.contains(&base) {
                numbers.extend([number, &base]);
            }
        }
    }

    /// The number of the service that manages a thing.
    pub fn number_of(&self, thing: &str) -> Option<usize> {
        let manages =
            |service: &Service| service.members.iter().any(|member| member.thing == thing);
        self.services.iter().find(|(_, service)| manages(service)).map(|(number, _)| *number)
    }

    /// The old and new IDs of the resources that `new` has renamed.
    pub fn renames<'a>(&'a self, new: &'a Site) -> Vec<(&'a str, &'a str)> {
        let mut pairs = Vec::new();
        for member in self.members() {
            let heir = new.members().find(|other| other.key == member.key);
            pairs.extend(heir.map(|heir| (&*member.id, &*heir.id)));
        }
        for (number, service) in &self.services {
            let Some(heir) = new.services.get(number) else { continue };
            pairs.extend(service.group.as_deref().zip(heir.group.as_deref()));
            pairs.extend(service.clone.as_deref().zip(heir.clone.as_deref()));
        }
        pairs.retain(|(old, new)| old != new);
        pairs
    }

    /// Pairs of members of which the first starts before the second.
    pub fn order(&self) -> Vec<(&Member, &Member)> {
        let mut pairs = Vec::new();
        for service in self.services.values() {
            let base = service.base.and_then(|(number, _)| self.services.get(&number));
            for (at, then) in service.members.iter().enumerate() {
                pairs.extend(
                    base.iter()
                        .flat_map(|it| &it.members)
                        .chain(&service.members[..at])
                        .map(|first| (first, then)),
                );
            }
        }
        pairs
    }

    pub fn text(&self) -> String {
        let mut text = String::from(
            "primitive fence stonith:external/demo\nrsc_defaults resource-stickiness=1000\n",
        );
        for (number, service) in &self.services {
            for Member { id, thing, options, is_known, .. } in &service.members {
                let agent = match is_known {
                    true => format!("ocf:heartbeat:Filesystem params directory=/{thing}"),
                    false => format!("ocf:sim:{thing} params by_name=1"),
                };
                text += &format!(
                    "primitive {id} {agent} manages={thing}{options} op monitor interval=10s op stop timeout=100s\n"
                );
            }
            let (top, members) =
                (service.id(), Vec::from_iter(service.members.iter().map(|it| &*it.id)).join(" "));
            text.extend(service.group.iter().map(|id| format!("group {id} {members}\n")));
            let inner = service.group.as_ref().unwrap_or(&members);
            text.extend(service.clone.iter().map(|id| {
                format!(
                    "clone {id} {inner} meta promotable={} interleave=true\n",
                    service.is_promotable
                )
            }));
            if service.is_promotable {
                text += &format!("location primary{number} {top} role=Promoted 100: n1\n");
            }
            if let Some((base, is_colocated)) =
                service.base.and_then(|(base, with)| Some((self.services.get(&base)?, with)))
            {
                let (id, (action, role)) = (
                    base.id(),
                    if base.is_promotable { ("promote", ":Promoted") } else { ("start", "") },
                );
                text += &format!("order after{number} Mandatory: {id}:{action} {top}:start\n");
                // The base may run on a node that cannot be promoted.
                text.extend(
                    (is_colocated && !service.is_promotable)
                        .then(|| format!("colocation with{number} inf: {top} {id}{role}\n")),
                );
            }
        }
        text
    }
}
