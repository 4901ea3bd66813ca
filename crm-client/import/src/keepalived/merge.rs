//! Joins the resources of several hosts, whose files are imported together or one after the other.

use std::collections::{BTreeMap, BTreeSet};

use super::stale::{self, MISSING_ON};
use super::{ADDRESSES, VRRP, stickiness};
use crate::Refusal;
use crate::account::At;
use crate::config::{Config, Link, Primitive, Statement, host_of_rule};

/// The kernel passes no longer variable to an agent, by some margin.
const LONGEST_LIST: usize = 120_000;

/// The configuration of all hosts so far.
#[derive(Default)]
pub struct Merged {
    pub config: Config,
    /// The position of each statement, by ID. A removed one has none.
    positions: BTreeMap<String, usize>,
    /// The resources that each of the cluster's constraints names.
    pub references: BTreeMap<String, Vec<String>>,
    /// The reverse: the constraints that name each resource.
    pub constraints: BTreeMap<String, Vec<String>>,
    /// The cluster's resources that no constraint confines, and whose [`Statement::Hosts`] only lists the nodes.
    pub unconfined: BTreeSet<String>,
    /// Statements to be loaded even if they are unchanged. A group that loses a member to another is made anew, and its
    /// constraints would follow that member.
    pub rewritten: BTreeSet<String>,
}

/// Whose file is merged.
pub struct Source<'a> {
    pub host: &'a str,
    /// The absolute path of the file, if the result goes into a cluster.
    pub path: Option<&'a str>,
    pub at: &'a At,
}

impl Merged {
    pub fn push(&mut self, statement: Statement) {
        self.positions.insert(statement.id(), self.config.statements.len());
        self.config.statements.push(statement);
    }

    pub fn get(&self, id: &str) -> Option<&Statement> {
        self.config.statements.get(*self.positions.get(id)?)
    }

    pub fn get_mut(&mut self, id: &str) -> Option<&mut Statement> {
        self.config.statements.get_mut(*self.positions.get(id)?)
    }

    pub fn primitive(&self, id: &str) -> Option<&Primitive> {
        match self.get(id)? {
            Statement::Primitive(primitive) => Some(primitive),
            _ => None,
        }
    }

    pub fn primitive_mut(&mut self, id: &str) -> Option<&mut Primitive> {
        match self.get_mut(id)? {
            Statement::Primitive(primitive) => Some(primitive),
            _ => None,
        }
    }

    /// The members of a group or clone.
    pub fn members(&self, id: &str) -> &[String] {
        match self.get(id) {
            Some(Statement::Container { members, .. }) => members,
            _ => &[],
        }
    }

    /// Gives a group other members, which share its stickiness.
    pub fn set_members(&mut self, group: &str, new: Vec<String>) {
        if let Some(Statement::Container { members, meta, .. }) = self.get_mut(group) {
            if new.len() != members.len() && meta.get("resource-stickiness").is_some() {
                meta.set("resource-stickiness", stickiness(new.len()));
            }
            *members = new;
        }
    }

    /// The hosts whose files have a group or clone.
    pub fn hosts(&self, id: &str) -> &[String] {
        match self.get(&format!("{id}-hosts")) {
            Some(Statement::Hosts { hosts, .. }) => hosts,
            _ => &[],
        }
    }

    pub fn hosts_mut(&mut self, id: &str) -> Option<&mut Vec<String>> {
        match self.get_mut(&format!("{id}-hosts"))? {
            Statement::Hosts { hosts, .. } => Some(hosts),
            _ => None,
        }
    }

    /// Has an object of the cluster deleted. Its statement goes at the end of the merge.
    pub fn remove(&mut self, id: &str) {
        let is_assumed = id.strip_suffix("-hosts").is_some_and(|it| self.unconfined.contains(it));
        if self.positions.remove(id).is_some() && !is_assumed {
            self.config.removed.push(id.to_owned());
        }
    }

    /// Makes `part` all that a host has from its file. What differs from the other hosts' becomes parameters under a
    /// rule for this one.
    pub fn merge(&mut self, source: &Source<'_>, part: &Config) -> Result<(), Refusal> {
        let own: BTreeSet<String> = part.statements.iter().map(Statement::id).collect();
        let new: BTreeSet<&str> =
            own.iter().map(|id| &**id).filter(|id| self.get(id).is_none()).collect();
        let (homes, tracked) = (self.groups_by_member(), stale::tracked(self, source.host));
        for statement in &part.statements {
            self.add(source, statement)?;
        }
        let (mut touched, mut donors) = (Vec::new(), BTreeSet::new());
        for statement in &part.statements {
            let Statement::Container { kind, id, members, .. } = statement else { continue };
            if *kind == "group" {
                donors.extend(self.take_members(id, members, &homes, new.contains(&**id)));
                self.mark_new(id, members, &new, source.host);
                self.join_members(id, members);
                stale::note_source(self, id, source);
            }
            touched.push(id.clone());
        }
        for statement in &part.statements {
            match statement {
                Statement::Container { kind: "group", id, members, .. } => {
                    stale::drop_members(self, id, members, source.host);
                }
                // The router may now belong to another group.
                Statement::Other { id, .. }
                    if !donors.is_empty() && id.ends_with("-stops-first") =>
                {
                    self.get_mut(id).into_iter().for_each(|known| known.clone_from(statement));
                }
                _ => {}
            }
        }
        touched.extend(stale::drop_resources(self, source, &own, &donors, &tracked));
        part.statements.iter().for_each(|statement| self.update_election(statement));
        touched.iter().for_each(|container| self.rebase(container));
        self.share_lists(&touched);
        for statement in std::mem::take(&mut self.config.statements) {
            if self.positions.contains_key(&statement.id()) {
                self.push(statement);
            }
        }
        Ok(())
    }

    fn groups_by_member(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        for statement in &self.config.statements {
            if let Statement::Container { kind: "group", id, members, .. } = statement {
                all.extend(members.iter().map(|member| (member.clone(), id.clone())));
            }
        }
        all
    }

    fn add(
        &mut self,
        Source { host, at, .. }: &Source<'_>,
        statement: &Statement,
    ) -> Result<(), Refusal> {
        let id = statement.id();
        if let Statement::Primitive(own) = statement
            && own.agent == ADDRESSES
            && own.params.0.iter().any(|(_, list)| list.len() > LONGEST_LIST)
        {
            let reason = format!(
                "the addresses of {id} take more than {LONGEST_LIST} bytes; divide them among the instances of a sync group"
            );
            return Err(at.refuse(reason));
        }
        let Some(known) = self.get_mut(&id) else {
            self.push(statement.clone());
            return Ok(());
        };
        match (known, statement) {
            (Statement::Primitive(known), Statement::Primitive(own))
                if known.agent == own.agent =>
            {
                // The administrator's decision to end VRRP holds for a new host too.
                let mut params = own.params.clone();
                params.set_some("advertise", known.params.get("advertise"));
                known.set_params_on(host, &params);
            }
            (Statement::Container { kind, .. }, Statement::Container { kind: own, .. })
                if *kind == *own => {}
            (Statement::Hosts { hosts, .. }, Statement::Hosts { .. }) => {
                if !hosts.iter().any(|known| known == host) {
                    hosts.push((*host).to_owned());
                }
            }
            (Statement::Other { .. }, Statement::Other { .. } | Statement::Election { .. })
            | (Statement::Election { .. }, Statement::Election { .. }) => {}
            _ => {
                let reason = format!(
                    "the name {id} is already used for something else in the cluster; rename one of them"
                );
                return Err(at.refuse(reason));
            }
        }
        Ok(())
    }

    /// Takes a group's members out of the other groups that have them, as when a sync group changes, and returns those.
    fn take_members(
        &mut self,
        group: &str,
        members: &[String],
        homes: &BTreeMap<String, String>,
        is_new: bool,
    ) -> BTreeSet<String> {
        let earlier = members.iter().filter_map(|member| homes.get(member));
        let donors: BTreeSet<String> = earlier.filter(|home| *home != group).cloned().collect();
        let members: BTreeSet<&String> = members.iter().collect();
        for donor in &donors {
            let rest = self.members(donor).iter().filter(|it| !members.contains(it)).cloned();
            self.set_members(donor, rest.collect());
            let constraints = self.constraints.get(donor).into_iter().flatten();
            self.rewritten.extend(constraints.cloned());
            // They may be running on a host whose file has not been imported again yet.
            let inherited = self.hosts(donor).to_vec();
            if let Some(hosts) = self.hosts_mut(group).filter(|_| is_new) {
                let others: Vec<_> =
                    inherited.into_iter().filter(|it| !hosts.contains(it)).collect();
                hosts.extend(others);
            }
        }
        donors
    }

    /// Notes that the other hosts' files do not have the new members of a group.
    fn mark_new(&mut self, group: &str, own: &[String], new: &BTreeSet<&str>, host: &str) {
        let others = self.hosts(group).iter().map(|it| &**it).filter(|it| *it != host);
        let others = others.collect::<Vec<_>>().join(" ");
        for member in own.iter().filter(|member| new.contains(&***member)) {
            self.primitive_mut(member)
                .into_iter()
                .for_each(|it| it.meta.set_some(MISSING_ON, Some(&others)));
        }
    }

    /// Adds a host's members to a group. A member that starts makes those after it restart, so such members
    /// go last, except that addresses, which routes and services need, go behind the other addresses.
    fn join_members(&mut self, group: &str, own: &[String]) {
        let mut members = self.members(group).to_vec();
        let present: BTreeSet<&String> = members.iter().collect();
        let is_address = |id: &String| self.primitive(id).is_some_and(|it| it.agent == ADDRESSES);
        let (addresses, rest): (Vec<_>, Vec<_>) =
            own.iter().filter(|it| !present.contains(it)).cloned().partition(is_address);
        let at = members.iter().rposition(is_address).map_or(0, |at| at + 1);
        members.splice(at..at, addresses);
        members.extend(rest);
        self.set_members(group, members);
    }

    /// A group is placed by those of this host's routers that all its hosts run.
    fn update_election(&mut self, own: &Statement) {
        let Statement::Election { id, group, attributes } = own else { return };
        let is_everywhere = |attribute: &&String| {
            let stem = attribute.strip_suffix("-score").unwrap_or(attribute);
            let publishers = self.hosts(&format!("{stem}-vrrp-clone"));
            self.hosts(group).iter().all(|host| publishers.contains(host))
        };
        let wanted: Vec<String> = attributes.iter().filter(is_everywhere).cloned().collect();
        if let Some(Statement::Election { attributes, .. }) = self.get_mut(id)
            && !wanted.is_empty()
            && BTreeSet::from_iter(&wanted) != BTreeSet::from_iter(&*attributes)
        {
            *attributes = wanted;
        }
    }

    fn rebase(&mut self, container: &str) {
        let hosts = self.hosts(container).to_vec();
        for member in self.members(container).to_vec() {
            if let Some(primitive) = self.primitive_mut(&member) {
                let reloads = [VRRP, ADDRESSES].contains(&&*primitive.agent);
                primitive.rebase(&hosts, reloads);
            }
        }
    }

    /// Lets each router refer to the list of its set, so that the addresses are written once and edited in one place.
    fn share_lists(&mut self, containers: &[String]) {
        let touched: BTreeSet<&str> =
            containers.iter().flat_map(|it| self.members(it)).map(|it| &**it).collect();
        let mut links = Vec::new();
        for router in self.config.primitives().filter(|it| it.agent == VRRP) {
            let Some(set) = router.params.get("resource").and_then(|id| self.primitive(id)) else {
                continue;
            };
            if !touched.contains(&*set.id) && !touched.contains(&*router.id) {
                continue;
            }
            let (mut sources, mut references) = (Vec::new(), Vec::new());
            for (rule, list) in
                set.sets().filter_map(|(rule, it)| Some((rule, it.get("addresses")?)))
            {
                let host = host_of_rule(rule).map_or(String::new(), |host| format!("-{host}"));
                let link = |is_source| Link {
                    rule: rule.to_owned(),
                    id: format!("{}-list{host}", set.id),
                    is_source,
                };
                sources.push(link(true));
                if router.sets().any(|(own, it)| own == rule && it.get("addresses") == Some(list)) {
                    references.push(link(false));
                }
            }
            links.extend([(set.id.clone(), sources), (router.id.clone(), references)]);
        }
        for (id, links) in links {
            if let Some(primitive) = self.primitive_mut(&id) {
                primitive.links = BTreeSet::from_iter(links);
            }
        }
    }
}
