//! `--constraints` and `--stack`: what decides where a resource runs.

use crm_core::Score;
use crm_core::cib::Element;
use crm_core::scheduler::model::{Colocation, Release, Role, RscIx, Variant};
use crm_core::scheduler::{self, Constraints, Input};

use super::super::{Done, Run, now};
use super::{asked, resource};
use crate::exit::Exit;
use crate::render::report::Part;

/// What is gathered while colocations are followed.
struct Report<'a> {
    cluster: &'a Constraints,
    recursive: bool,
    /// Resources that were already described; a chain may come back.
    seen: Vec<RscIx>,
    elements: Vec<Element>,
}

/// How many links of a colocation chain are followed: each one indents the output further.
const MAX_DEPTH: usize = 100;

/// Runs the command.
pub(super) fn show(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let (cluster, mut rsc, _) = asked(run, &cib)?;
    let cluster = scheduler::constraints(cluster, &Input::new(&cib, now()));
    if !run.options.has("force") {
        rsc = cluster.outermost(rsc);
    }
    let recursive = run.options.has("recursive") || run.options.has("stack");
    let mut report =
        Report { cluster: &cluster, recursive, seen: Vec::new(), elements: Vec::new() };
    let mut parts = report.locations(rsc);
    parts.extend(report.colocations(rsc, false, 0));
    report.seen.clear();
    parts.extend(report.colocations(rsc, true, 0));
    let list = report.elements.into_iter().fold(Element::new("constraints"), Element::with_child);
    parts.iter().for_each(|part| run.out.text(part));
    run.out.element(list);
    resource(run).map(|_| Exit::OK)
}

fn score_text(score: Score) -> String {
    score.to_string()
}

impl Report<'_> {
    /// A list of the places that locations name, or nothing.
    fn locations(&mut self, rsc: RscIx) -> Vec<Part> {
        let cluster = self.cluster;
        let mut items = Vec::new();
        // The last one comes first.
        let all = cluster.locations.iter().rev();
        for location in all.filter(|l| l.rsc == rsc && !l.health) {
            for (node, score) in &location.nodes {
                let (node, score) = (&cluster[*node].name, score_text(*score));
                let (id, name) = (&location.id, &cluster[rsc].id);
                items.push(Part::item(format!("Node {node} (score={score}, id={id}, rsc={name})")));
                self.elements.push(
                    Element::new("rsc_location")
                        .with("node", &**node)
                        .with("rsc", &**name)
                        .with("id", &**id)
                        .with("score", score),
                );
            }
        }
        if items.is_empty() { items } else { vec![Part::list("Locations", items)] }
    }

    /// What `rsc` is placed with, or what is placed with it, each with its own places.
    fn colocations(&mut self, rsc: RscIx, as_dependent: bool, depth: usize) -> Vec<Part> {
        if self.seen.contains(&rsc) {
            return Vec::new();
        }
        self.seen.push(rsc);
        let cluster = self.cluster;
        let mine = |c: &&Colocation| {
            let side = if as_dependent { c.dependent } else { c.primary };
            side == rsc && c.internal.is_none()
        };
        let mut items = Vec::new();
        let mut colocations: Vec<&Colocation> = cluster.colocations.iter().filter(mine).collect();
        // What matters more comes first, clones before others.
        colocations.sort_by_key(|c| {
            let other = &cluster[if as_dependent { c.primary } else { c.dependent }];
            let rank = match other.variant {
                Variant::Clone(_) => 0,
                Variant::Group(_) => 1,
                _ => 2,
            };
            (std::cmp::Reverse(other.priority), rank, &c.id)
        });
        for colocation in colocations {
            let other = if as_dependent { colocation.primary } else { colocation.dependent };
            self.elements.push(colocation_element(cluster, colocation));
            if self.seen.contains(&other) {
                let (name, id) = (&cluster[other].id, &colocation.id);
                items.push(Part::item(format!("{name} (id={id} - loop)")));
                continue;
            }
            items.push(Part::item(described(cluster, colocation, other, as_dependent)));
            let mut below = self.locations(other);
            if self.recursive && depth < MAX_DEPTH {
                below.extend(self.colocations(other, as_dependent, depth + 1));
            } else if self.recursive {
                let name = &cluster[other].id;
                below.push(Part::item(format!(
                    "not followed further; continue with 'crm_resource -A -r {name}'"
                )));
            }
            if !below.is_empty() {
                items.push(Part::List { title: None, parts: below });
            }
        }
        if items.is_empty() {
            return items;
        }
        let name = &cluster[rsc].id;
        let title = match as_dependent {
            true => format!("Resources {name} is colocated with"),
            false => format!("Resources colocated with {name}"),
        };
        vec![Part::list(title, items)]
    }
}

fn described(
    cluster: &Constraints,
    colocation: &Colocation,
    other: RscIx,
    as_dependent: bool,
) -> String {
    let role = colocation.primary_role.map(Role::as_str);
    let word = if as_dependent { "with" } else { "needs" };
    let role = role.map(|role| format!("{word} role={role}, ")).unwrap_or_default();
    let (name, score) = (&cluster[other].id, score_text(colocation.score));
    format!("{name} (score={score}, {role}id={})", colocation.id)
}

fn colocation_element(cluster: &Constraints, colocation: &Colocation) -> Element {
    let mut element = Element::new("rsc_colocation")
        .with("id", &*colocation.id)
        .with("rsc", &*cluster[colocation.dependent].id)
        .with("with-rsc", &*cluster[colocation.primary].id)
        .with("score", score_text(colocation.score));
    let usual = (cluster.release == Release::V3).then_some("#uname");
    if let Some(attribute) = colocation.node_attribute.as_deref().or(usual) {
        element.set_attr("node-attribute", attribute);
    }
    if let Some(role) = colocation.dependent_role {
        element.set_attr("rsc-role", role.as_str());
    }
    if let Some(role) = colocation.primary_role {
        element.set_attr("with-rsc-role", role.as_str());
    }
    element
}
