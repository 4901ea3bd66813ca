//! Drops what an earlier import of a host's file has made, and the file no longer asks for.
//!
//! An object is deleted once no host's file has it. Whatever may not be the import's own is named, and stays.

use std::collections::{BTreeMap, BTreeSet};

use super::merge::{Merged, Source};
use super::{ADDRESSES, VRRP};
use crate::config::{Pairs, Primitive, Statement};

/// The meta attribute of a group's member that lists the hosts whose files lack it.
pub const MISSING_ON: &str = "import-missing-on";
/// The meta attribute of a group that lists `HOST=PATH` for the files that are not at [`USUAL_PATH`].
const SOURCE: &str = "import-source";
const USUAL_PATH: &str = "/etc/keepalived/keepalived.conf";

fn words<'a>(pairs: &'a Pairs, name: &str) -> Vec<&'a str> {
    pairs.get(name).unwrap_or_default().split_whitespace().collect()
}

fn set_words(pairs: &mut Pairs, name: &str, words: &[String]) {
    if words.is_empty() {
        pairs.take(name);
    } else {
        pairs.set(name, words.join(" "));
    }
}

fn as_word(path: &str) -> String {
    path.replace(char::is_whitespace, "_")
}

/// Records the file that a group is from: a host may have imported several.
pub fn note_source(all: &mut Merged, group: &str, source: &Source<'_>) {
    let Some(Statement::Container { meta, .. }) = all.get_mut(group) else { return };
    let own = format!("{}=", source.host);
    let others = words(meta, SOURCE).into_iter().filter(|word| !word.starts_with(&own));
    let mut sources: Vec<String> = others.map(str::to_owned).collect();
    sources.extend(source.path.filter(|it| *it != USUAL_PATH).map(|it| own + &as_word(it)));
    sources.sort();
    set_words(meta, SOURCE, &sources);
}

fn source_of<'a>(all: &'a Merged, group: &str, host: &str) -> &'a str {
    let Some(Statement::Container { meta, .. }) = all.get(group) else { return USUAL_PATH };
    let mut sources = words(meta, SOURCE).into_iter();
    sources.find_map(|word| word.strip_prefix(host)?.strip_prefix('=')).unwrap_or(USUAL_PATH)
}

/// Whether a member of a group has the name and the settings that an import gives it.
fn is_imported(member: &Primitive) -> bool {
    let (id, is_optional) = (&member.id, member.meta.get("critical") == Some("false"));
    match &*member.agent {
        ADDRESSES => id.ends_with("-addresses"),
        "ocf:crm:Route" => is_optional && id.contains("-route-"),
        "ocf:crm:RouteRule" => is_optional && id.contains("-rule"),
        "ocf:crm:MailTo" => is_optional && id.ends_with("-mail"),
        "ocf:crm:Dummy" => id.ends_with("-master"),
        _ => false,
    }
}

/// Whether an import has made a constraint, or a move or ban, which means nothing without its resource.
fn goes_with_resource(constraint: &str) -> bool {
    let ends = ["-election", "-hosts", "-stops-first", "-before-keepalived"];
    ends.iter().any(|end| constraint.ends_with(end))
        || ["director-with-", "cli-prefer-", "cli-ban-"].iter().any(|it| constraint.starts_with(it))
}

/// The checks that the routers of a host track.
pub fn tracked(all: &Merged, host: &str) -> BTreeSet<String> {
    let mut checks = BTreeSet::new();
    for router in all.config.primitives().filter(|it| it.agent == VRRP) {
        let hosts = all.hosts(&format!("{}-clone", router.id));
        if all.get(&router.id).is_some() && (hosts.is_empty() || hosts.iter().any(|it| it == host))
        {
            let params = router.params_on(host);
            let names = words(&params, "track").into_iter().filter_map(|it| it.split('=').next());
            checks.extend(names.map(str::to_owned));
        }
    }
    checks
}

/// Notes which members of a group a host's file lacks, and deletes those that all files lack.
pub fn drop_members(all: &mut Merged, group: &str, own: &[String], host: &str) {
    let (own, hosts) = (BTreeSet::from_iter(own), all.hosts(group).to_vec());
    let mut kept = Vec::new();
    for id in all.members(group).to_vec() {
        let user = all.foreign_constraint(&id).map(str::to_owned);
        let mut note = None;
        if let Some(member) = all.primitive_mut(&id).filter(|member| is_imported(member)) {
            let lacked = words(&member.meta, MISSING_ON);
            let lacks = |it: &&String| {
                if *it == host { !own.contains(&id) } else { lacked.contains(&it.as_str()) }
            };
            let lacking: Vec<String> = hosts.iter().filter(lacks).cloned().collect();
            set_words(&mut member.meta, MISSING_ON, &lacking);
            let having: Vec<&str> =
                hosts.iter().filter(|it| !lacking.contains(it)).map(|it| &**it).collect();
            match user {
                _ if own.contains(&id) => {}
                _ if !having.is_empty() => {
                    note =
                        Some(format!("it is also gone from the file of {}", having.join(" and ")));
                }
                Some(user) => note = Some(format!("the constraint {user} is deleted")),
                None => {
                    all.remove_with_constraints(&id, &BTreeSet::new());
                    continue;
                }
            }
        }
        let sentence = |until| {
            format!("{id} is not in the file of {host}, and stays in {group} until {until}")
        };
        all.config.left_behind.extend(note.map(sentence));
        kept.push(id);
    }
    all.set_members(group, kept);
}

impl Merged {
    /// A constraint of the administrator's that names a resource.
    fn foreign_constraint(&self, resource: &str) -> Option<&str> {
        let all = self.constraints.get(resource)?.iter();
        all.map(|id| &**id).find(|id| !goes_with_resource(id))
    }

    /// Deletes a resource, and those of its constraints that are not among the file's `own` statements.
    fn remove_with_constraints(&mut self, resource: &str, own: &BTreeSet<String>) {
        let mut constraints = self.constraints.remove(resource).unwrap_or_default();
        constraints.push(format!("{resource}-hosts"));
        constraints.iter().filter(|id| !own.contains(*id)).for_each(|id| self.remove(id));
        self.remove(resource);
    }

    /// Takes a host out of a group or clone, and deletes that with the last host. Returns whether it could.
    fn leave(&mut self, id: &str, host: &str, own: &BTreeSet<String>) -> bool {
        let members = self.members(id).to_vec();
        if self.hosts(id).len() > 1 {
            self.hosts_mut(id).into_iter().for_each(|hosts| hosts.retain(|it| it != host));
            for member in &members {
                self.primitive_mut(member).into_iter().for_each(|it| it.forget(host));
            }
            return true;
        }
        let mut parts = members.iter().map(|it| &**it).chain([id]);
        if let Some(user) = parts.find_map(|it| self.foreign_constraint(it)).map(str::to_owned) {
            self.keep(id, host, &format!("the constraint {user} names it"));
            return false;
        }
        self.remove_with_constraints(id, own);
        members.iter().for_each(|member| self.remove_with_constraints(member, own));
        true
    }

    fn keep(&mut self, id: &str, host: &str, reason: &str) {
        self.config.left_behind.push(format!(
            "{id} is not in the file of {host}, but stays, because {reason}; delete it if it is no longer needed"
        ));
    }

    /// Why a group that a host's file lacks must stay.
    fn obstacle(&self, group: &str, source: &Source<'_>) -> Option<String> {
        let earlier = source_of(self, group, source.host);
        let members = || self.members(group).iter().map(|id| (id, self.primitive(id)));
        if earlier != as_word(source.path.unwrap_or(USUAL_PATH)) {
            Some(format!("it was imported from {earlier}"))
        } else if self.unconfined.contains(group) {
            Some("the file that it is from was not recorded".into())
        } else {
            let foreign = members().find(|(_, member)| !member.is_some_and(is_imported));
            foreign.map(|(id, _)| format!("its member {id} is not from an import"))
        }
    }
}

/// Takes a host out of the groups and clones that are not among the `own` statements of its file, and returns those.
/// `donors` have lost members to other groups, and `tracked_before` are the checks that the host used to track.
pub fn drop_resources(
    all: &mut Merged,
    source: &Source<'_>,
    own: &BTreeSet<String>,
    donors: &BTreeSet<String>,
    tracked_before: &BTreeSet<String>,
) -> Vec<String> {
    let host = source.host;
    let mut stale: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for statement in &all.config.statements {
        if let Statement::Container { kind, id, members, .. } = statement
            && !own.contains(id)
            && (donors.contains(id) || all.hosts(id).iter().any(|it| it == host))
        {
            let agent =
                members.first().and_then(|it| all.primitive(it)).filter(|_| *kind == "clone");
            stale
                .entry(agent.map_or(*kind, |it| &it.agent).to_owned())
                .or_default()
                .push(id.clone());
        }
    }
    let (mut left, mut of_kind) = (BTreeSet::new(), |kind| stale.remove(kind).unwrap_or_default());
    for group in of_kind("group") {
        if all.members(&group).is_empty() {
            all.remove_with_constraints(&group, own);
        } else if all.get(&format!("{group}-election")).is_none()
            && group != format!("{host}-static")
        {
            continue;
        } else if let Some(reason) = all.obstacle(&group, source) {
            all.keep(&group, host, &reason);
            continue;
        } else if !all.hosts(&group).iter().any(|it| it == host) || !all.leave(&group, host, own) {
            continue;
        }
        left.insert(group);
    }
    for clone in of_kind(VRRP) {
        let order = format!("{}-stops-first", clone.trim_end_matches("-clone"));
        let mut placed = all.references.get(&order).into_iter().flatten();
        if placed.any(|it| own.contains(it) || left.contains(it)) && all.leave(&clone, host, own) {
            left.insert(clone);
        }
    }
    let tracked_now = tracked(all, host);
    for clone in of_kind("ocf:crm:check") {
        let check = clone.trim_end_matches("-clone");
        if tracked_before.contains(check)
            && !tracked_now.contains(check)
            && all.leave(&clone, host, own)
        {
            left.insert(clone);
        }
    }
    for clone in of_kind("ocf:crm:ipvs") {
        let params = all.primitive("director").map(|it| it.params_on(host)).unwrap_or_default();
        let reads_file = source.path.is_some() && params.get("configfile") == source.path;
        if clone == "director-clone" && reads_file && all.leave(&clone, host, own) {
            left.insert(clone);
        }
    }
    let colocations =
        all.constraints.get("director-clone").filter(|_| own.contains("director-clone"));
    for id in colocations.cloned().unwrap_or_default() {
        if id.starts_with("director-with-") && !own.contains(&id) && all.get(&id).is_some() {
            all.keep(&id, host, "the director may follow that group on another host");
        }
    }
    left.into_iter().collect()
}
