//! What constraints refer to: resources, sets of them, tags and templates (P-44, P-76, I-86,
//! I-87).

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::Score;
use crate::cib::Element;
use crate::scalar::is_true;
use crate::scheduler::input::Document;
use crate::scheduler::model::{Cluster, RscIx, View};

/// Finds resources by the names that constraints use.
#[derive(Debug, Default)]
pub struct Finder {
    /// Names that histories use for instances, by the top of the instance.
    renamed: BTreeMap<Arc<str>, RscIx>,
}

/// What an id in a constraint stands for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Target {
    /// One resource.
    One(RscIx),
    /// What a tag or template lists.
    Many,
    /// Nothing known.
    Unknown,
}

/// A resource set.
#[derive(Clone, Debug)]
pub struct Set {
    /// `id`
    pub id: Arc<str>,
    /// The resources, tags and templates expanded in place, up to the first unknown one.
    pub members: Vec<RscIx>,
    /// For each member, whether it is meant by the name of what is inside it.
    pub implied: Vec<bool>,
    /// All that are known, also those behind an unknown one.
    pub known: Vec<RscIx>,
    /// The last one, if that is known.
    pub last: Option<RscIx>,
    /// The first unknown id.
    pub unknown: Option<Arc<str>>,
    /// `sequential` is not false.
    pub sequential: bool,
    /// `sequential` is written and true.
    pub explicitly_sequential: bool,
    /// `symmetrical`
    pub symmetrical: Option<bool>,
    /// `require-all` is not false.
    pub require_all: bool,
    /// `role`
    pub role: Option<Arc<str>>,
    /// `action`
    pub action: Option<Arc<str>>,
    /// `ordering`
    pub ordering: Option<Arc<str>>,
    /// `score`
    pub score: Option<Arc<str>>,
    /// `kind`
    pub kind: Option<Arc<str>>,
}

impl Set {
    /// A set without members and without order between them, with a role.
    fn new(id: &str, role: Option<&str>) -> Set {
        Set {
            id: id.into(),
            members: Vec::new(),
            implied: Vec::new(),
            known: Vec::new(),
            last: None,
            unknown: None,
            sequential: false,
            explicitly_sequential: false,
            symmetrical: None,
            require_all: true,
            role: role.map(Into::into),
            action: None,
            ordering: None,
            score: None,
            kind: None,
        }
    }
}

impl Finder {
    /// Knows the resources of a cluster whose histories were read.
    pub fn new(cluster: &Cluster) -> Finder {
        let mut renamed = BTreeMap::new();
        for rsc in cluster.top.iter().flat_map(|&top| cluster.descendants(top)) {
            if let Some(name) = &cluster[rsc].history_name {
                renamed.entry(name.clone()).or_insert_with(|| cluster.top_of(rsc));
            }
        }
        Finder { renamed }
    }

    /// The resource with an id; for the history name of an instance its top (P-44). What only a
    /// history knows comes after an instance of that name.
    pub fn resource(&self, cluster: &Cluster, id: &str) -> Option<RscIx> {
        let candidates = [cluster.resource(id), self.renamed.get(id).copied()];
        candidates.into_iter().flatten().min_by_key(|&rsc| cluster.outermost(rsc))
    }

    /// The resource, tag or template with an id.
    pub fn target(&self, cluster: &Cluster, id: &str) -> Target {
        if let Some(rsc) = self.resource(cluster, id) {
            return Target::One(rsc);
        }
        if listed(cluster, id).is_some() { Target::Many } else { Target::Unknown }
    }

    /// The set that an id stands for where it, or what is beside it, is a tag or template. Only
    /// what these list is without order (P-76).
    pub fn set_of(&self, cluster: &Cluster, id: &str, role: Option<&str>) -> Set {
        let mut set = Set::new(id, role);
        set.sequential = self.resource(cluster, id).is_some();
        self.add(cluster, &mut set, id, true);
        set
    }

    /// Adds what an id stands for.
    fn add(&self, cluster: &Cluster, set: &mut Set, id: &str, expand: bool) {
        let listed = match self.resource(cluster, id) {
            None if expand => listed(cluster, id),
            _ => None,
        };
        for id in listed.unwrap_or_else(|| vec![id.into()]) {
            set.last = self.resource(cluster, &id);
            set.known.extend(set.last);
            match set.last {
                Some(rsc) if set.unknown.is_none() => {
                    set.members.push(rsc);
                    set.implied.push(cluster[rsc].id != id);
                }
                Some(_) => {}
                None => set.unknown = set.unknown.take().or(Some(id)),
            }
        }
    }

    /// The resource sets of a constraint, references followed. Tags and templates are known only in
    /// sets that are written here, and only if all that these name, and all that this lists, is known.
    pub fn sets<'a>(
        &self,
        cluster: &Cluster,
        doc: &Document<'a>,
        constraint: &'a Element,
    ) -> Vec<Set> {
        let written = || constraint.children_named("resource_set");
        let is_known = |id: &str| self.target(cluster, id) != Target::Unknown;
        let is_whole = |id: &str| {
            self.resource(cluster, id).is_some()
                || listed(cluster, id).is_some_and(|ids| ids.iter().all(|id| is_known(id)))
        };
        let mut named = written().flat_map(|set| set.children_named("resource_ref"));
        let all_known = named.all(|r| is_whole(r.id().unwrap_or_default()));
        let read = |set: &'a Element| {
            let expand = all_known && set.attr("id-ref").is_none();
            doc.resolve(set).map(|set| self.set(cluster, set, expand))
        };
        written().filter_map(read).collect()
    }

    fn set(&self, cluster: &Cluster, element: &Element, expand: bool) -> Set {
        let mut set = Set::new(element.id().unwrap_or_default(), element.attr("role"));
        for reference in element.children_named("resource_ref") {
            self.add(cluster, &mut set, reference.id().unwrap_or_default(), expand);
        }
        let attr = |name: &str| element.attr(name).map(Arc::from);
        let not_false = |name: &str| element.attr(name).is_none_or(|v| is_true(Some(v)));
        set.sequential = not_false("sequential");
        set.explicitly_sequential = is_true(element.attr("sequential"));
        set.symmetrical = element.attr("symmetrical").map(|v| is_true(Some(v)));
        set.require_all = not_false("require-all");
        set.action = attr("action");
        set.ordering = attr("ordering");
        set.score = attr("score");
        set.kind = attr("kind");
        set
    }
}

/// The ids that a template or tag stands for; one that nothing uses is not known.
fn listed(cluster: &Cluster, id: &str) -> Option<Vec<Arc<str>>> {
    if let Some((_, users)) = cluster.templates.iter().find(|(t, _)| &**t == id) {
        let mut ids: Vec<Arc<str>> = Vec::new();
        for &user in users {
            let user = &cluster[user].xml_id;
            if !ids.contains(user) {
                ids.push(user.clone());
            }
        }
        return Some(ids);
    }
    let tag = cluster.tags.iter().find(|(t, _)| &**t == id);
    tag.map(|(_, ids)| ids.clone()).filter(|ids| !ids.is_empty())
}

impl Set {
    /// The set's own score, else the constraint's.
    pub fn score_or(&self, cluster: &Cluster, default: Score) -> Score {
        self.score.as_deref().map_or(default, |text| cluster.options.score(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;
    use crate::rules::Moment;
    use crate::scheduler::Input;
    use crate::scheduler::input::status;

    #[test]
    fn sets_know_tags_only_where_they_are_written_and_all_is_known() {
        let set = |id: &str, members: [&str; 2]| {
            let members = members.map(|id| format!("<resource_ref id='{id}'/>")).concat();
            format!(
                "<rsc_order id='o{id}'><resource_set id='{id}'>{members}</resource_set></rsc_order>"
            )
        };
        let cib = parse(&format!(
            "<cib><configuration><crm_config/><nodes/><resources>\
             <template id='T' class='ocf' provider='heartbeat' type='x'/>\
             <template id='unused' class='ocf' provider='heartbeat' type='x'/>\
             <primitive id='A' template='T'/><primitive id='B' template='T'/>\
             <primitive id='C' class='ocf' provider='heartbeat' type='x'/></resources><constraints>\
             {}{}{}<rsc_order id='or'><resource_set id-ref='s'/></rsc_order></constraints>\
             </configuration><status/></cib>",
            set("s", ["C", "T"]),
            set("t", ["T", "nobody"]),
            set("u", ["T", "unused"]),
        ))
        .unwrap();
        let cluster = status(&Input::new(&cib, Moment { epoch: 10_000, offset: 0 }));
        let (finder, doc) = (Finder::new(&cluster), Document::new(&cib, None));
        let names = |set: &Set| set.members.iter().map(|r| &*cluster[*r].id).collect::<String>();
        let members = |constraint: &str| {
            let constraint = cib.descendants().find(|e| e.id() == Some(constraint)).unwrap();
            names(&finder.sets(&cluster, &doc, constraint)[0])
        };
        let tagged = finder.set_of(&cluster, "T", None);
        assert_eq!((&*names(&tagged), tagged.sequential), ("AB", false));
        assert!(finder.set_of(&cluster, "C", None).sequential);
        assert_eq!(members("os"), "CAB");
        assert_eq!(members("ot"), "");
        assert_eq!(members("ou"), "");
        assert_eq!(members("or"), "C", "the set is there by reference");
    }
}
