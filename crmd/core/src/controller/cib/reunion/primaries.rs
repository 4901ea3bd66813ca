//! Decides which side keeps the primary of a replicated clone, and whether the copies of the other side may be
//! promoted.
//!
//! The *records* of a clone are what its agents have written into the configuration. They follow the primary. If both
//! sides may have taken writes, a constraint (the *ban*) keeps the other side's copies from being promoted.
//!
//! This is part of a [reunion](super): "ours" is the side whose replica has won, whose nodes are the *winners*, and
//! "theirs" is the returning side. The primary may stay on either. [`decide`] makes a [`Ruling`] for each clone during
//! the merge, and [`ban_to_lift`] finds a ban that can be removed later.
//!
//! For example, A and B have each promoted their DRBD copy while they were apart, and both are still primary. If
//! nothing else distinguishes them, ours (A) stays. B is banned, and therefore demoted, until A reports that B is up to
//! date again.
//!
//! Further terms:
//!
//! - A *replicated clone* is a promotable clone that may have data.
//! - A *durable [fact](Fact)* is a note in the status that outlasts the operation history, here that a node has been
//!   promoted. A returning node sends its facts in its [`Memory`].
//! - `joint` is a document with the status of both sides.

use std::collections::BTreeSet;

use crm_api::observation::NodeReport;
use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::cib::attributes::value_of;
use crm_core::model::change::{primitives, resources};
use crm_core::model::ownership::conflict::{self, Ban};
use crm_core::model::ownership::replicated;
use crm_core::model::status::saved::Memory;
use crm_core::model::status::{self, NodeState, Standing, history};
use crm_core::scalar::gtid::Position;
use crm_messaging::group::NodeId;

use super::{Reunion, ThreeWayMerge, configuration};
use crate::controller::Observations;
use crate::controller::cib::replica::Replica;
use crate::controller::context::Context;
use crate::controller::facts::promotions::is_promoted;
use crate::controller::facts::{self, Fact};

/// The decision about one clone.
pub(super) struct Ruling {
    pub(super) clone: Element,
    /// The primary and the records of the returning side stay.
    pub(super) keeps_theirs: bool,
    /// The returning side has written records that do not stay.
    pub(super) drops_their_records: bool,
    /// The nodes whose copies may have diverged from the primary's.
    banned: Vec<NodeId>,
}

impl Ruling {
    /// Adds the constraint against promoting the banned nodes, if there are any.
    pub(super) fn write_ban(&self, cx: &Context, cib: &mut Element) {
        let names = cx.roster.names(&self.banned);
        let names: Vec<&str> = names.iter().map(String::as_str).collect();

        if !names.is_empty()
            && let Some(clone) = self.clone.id()
        {
            conflict::ban_promotion(cib, clone, &names);
        }
    }
}

/// What one side has done with a clone while the nodes were apart.
struct Side {
    nodes: Vec<NodeId>,
    /// The nodes that currently have a promoted instance.
    primaries: Vec<NodeId>,
    /// The daemon on the node of a primary is restarting, so that primary cannot be demoted for now.
    is_primary_restarting: bool,
    /// The side has a primary, or a durable fact shows that it had one.
    has_promoted: bool,
    /// The side has changed the records, and they differ from those of the other side.
    has_recorded: bool,
}

/// The criteria for keeping the primary, most important first. The greater value wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Precedence {
    has_primary: bool,
    /// If such a side lost, no primary would remain: the scheduler would demote the other one, which is the only one
    /// that it can demote, and the ban would demote this one after the restart.
    is_primary_restarting: bool,
    has_promoted: bool,
    has_recorded: bool,
}

/// How the two sides have spent the time apart.
#[derive(Clone, Copy)]
enum Separation {
    /// A side has run resources without knowing what the other was doing.
    Independent,
    /// A side has taken over only as in any failover, after a fencing.
    Failover,
}

impl Separation {
    /// A side that begins to run resources although absent nodes could have newer commits notes that in its replica, as
    /// a [`Parting`](crate::replication::Parting). A parting that both replicas have is from before they separated.
    fn between(ours: &Replica, theirs: &Replica) -> Separation {
        if ours.mark().parting == theirs.mark().parting {
            Separation::Failover
        } else {
            Separation::Independent
        }
    }
}

impl Side {
    fn new(
        nodes: Vec<NodeId>,
        clone: &Element,
        joint: &Element,
        facts: &[Fact],
        restarting: &BTreeSet<NodeId>,
        has_recorded: bool,
    ) -> Side {
        let primaries: Vec<NodeId> =
            nodes.iter().copied().filter(|node| is_promoted(joint, *node, clone)).collect();
        let is_promotion = |fact: &Fact| {
            matches!(fact, Fact::Promoted { resource, node }
                if nodes.contains(node) && primitives(clone).any(|id| id == resource))
        };
        let has_promoted = !primaries.is_empty() || facts.iter().any(is_promotion);
        let is_primary_restarting = primaries.iter().any(|node| restarting.contains(node));

        Side { nodes, primaries, is_primary_restarting, has_promoted, has_recorded }
    }

    fn precedence(&self) -> Precedence {
        Precedence {
            has_primary: !self.primaries.is_empty(),
            is_primary_restarting: self.is_primary_restarting,
            has_promoted: self.has_promoted,
            has_recorded: self.has_recorded,
        }
    }

    /// Whether the primary of this side is known to have all transactions of the other primary, and more.
    fn is_ahead_of(&self, other: &Side, clone: &Element, joint: &Element) -> bool {
        let Some(own) = self.position(clone, joint) else { return false };
        let Some(others) = other.position(clone, joint) else { return false };

        // Two primaries may have forked, so MariaDB's higher sequence number proves nothing by itself.
        let may_have_forked = true;
        let has_more = |first: &Position, second: &Position| {
            !first.surplus(second, "", may_have_forked).is_empty()
        };
        has_more(&own, &others) && !has_more(&others, &own)
    }

    /// The transactions that the primary of this side has committed, if the agent publishes them.
    fn position(&self, clone: &Element, joint: &Element) -> Option<Position> {
        let attribute = format!("{}-position", mysql_primitive(clone)?);
        Position::published(status::transient(joint, self.primaries.first()?, &attribute)?)
    }
}

/// Decides about every replicated clone.
pub(super) fn decide(
    reunion: &Reunion<'_>,
    documents: &ThreeWayMerge,
    joint: &Element,
    replica: &Replica,
) -> Vec<Ruling> {
    let our_facts: Vec<Fact> = facts::all(replica.cib()).collect();
    let memories = reunion.returning.iter().filter_map(|(_, sent)| Memory::parse(&sent.memory));
    let their_facts: Vec<Fact> =
        memories.flat_map(|memory| Vec::from_iter(memory.facts())).collect();
    let restarting = restarting_nodes(reunion, replica);
    let separation = Separation::between(replica, reunion.other);

    let base = documents.base.as_ref().map(configuration);
    let ours = configuration(&documents.ours);
    let theirs = configuration(&documents.theirs);

    let mut rulings = Vec::new();
    for clone in replicated::clones(&ours) {
        let records_differ = replicated::records_differ(&ours, &theirs, clone);
        // Without a common ancestor, it is unknown who has changed the records, so both sides count as having done so.
        let has_recorded = |side: &Element| {
            records_differ
                && base.as_ref().is_none_or(|base| replicated::records_differ(base, side, clone))
        };

        let returning = reunion.returning.iter().map(|(node, _)| *node).collect();
        let winners = reunion.winners.iter().copied().collect();
        let our_side =
            Side::new(winners, clone, joint, &our_facts, &restarting, has_recorded(&ours));
        let their_side =
            Side::new(returning, clone, joint, &their_facts, &restarting, has_recorded(&theirs));

        rulings.push(rule(clone, our_side, their_side, joint, separation));
    }
    rulings
}

/// Whether the primary and the records of the returning side stay. A primary that has strictly more transactions than the
/// other stays in any case, because its demotion would take acknowledged writes from the clients. Otherwise the
/// [`Precedence`] decides, and ours wins a tie.
fn keeps_theirs(clone: &Element, ours: &Side, theirs: &Side, joint: &Element) -> bool {
    if ours.is_ahead_of(theirs, clone, joint) {
        return false;
    }

    theirs.is_ahead_of(ours, clone, joint) || theirs.precedence() > ours.precedence()
}

/// Decides about one clone: whose primary stays, and which copies are banned.
fn rule(
    clone: &Element,
    ours: Side,
    theirs: Side,
    joint: &Element,
    separation: Separation,
) -> Ruling {
    let keeps_theirs = keeps_theirs(clone, &ours, &theirs, joint);
    let drops_their_records = theirs.has_recorded && !keeps_theirs;

    let have_promoted_independently = match separation {
        Separation::Independent => ours.has_promoted && theirs.has_promoted,
        // Even if both have promoted, the second primary has succeeded the first.
        Separation::Failover => false,
    };
    let both_have_recorded = ours.has_recorded && theirs.has_recorded;
    let both_may_have_written = have_promoted_independently || both_have_recorded;

    let losing_side = if keeps_theirs { ours } else { theirs };
    let banned = if !both_may_have_written {
        Vec::new()
    } else if mysql_primitive(clone).is_some() {
        // The `mysql` agent itself refuses to promote a copy that is not current, so the other copies need no ban. The
        // ban only chooses the instance to demote.
        losing_side.primaries
    } else {
        losing_side.nodes
    };

    Ruling { clone: clone.clone(), keeps_theirs, drops_their_records, banned }
}

/// The members of both sides that have announced a restart of their daemons ([`Standing::Away`]), and have not left
/// yet.
fn restarting_nodes(reunion: &Reunion<'_>, replica: &Replica) -> BTreeSet<NodeId> {
    let ours = reunion.winners.iter().map(|node| (*node, status::standing(replica.cib(), *node)));
    let theirs = reunion.returning.iter().map(|(node, sent)| {
        let state = sent.node_state.as_ref().map(NodeState::from_xml);
        (*node, state.and_then(NodeState::standing))
    });

    let away = ours.chain(theirs).filter(|(_, standing)| *standing == Some(Standing::Away));
    away.map(|(node, _)| node).collect()
}

/// The primitive of a clone that the built-in `mysql` agent runs.
fn mysql_primitive(clone: &Element) -> Option<&str> {
    let is_built_in = |part: &&Element| {
        part.attr("provider") == Some("crm") && part.attr("type") == Some("mysql")
    };
    clone.descendants().find(is_built_in)?.id()
}

/// The first ban that is no longer needed, because the agent can determine by itself whether the copies are current.
pub fn ban_to_lift<'a>(cx: &'a Context, observations: &Observations) -> Option<Ban<'a>> {
    conflict::bans(cx.document()).find(|ban| can_lift(cx, ban, observations))
}

/// Whether a ban is no longer needed. One that names an unknown clone, an unknown node or no node at all stays.
fn can_lift(cx: &Context, ban: &Ban<'_>, observations: &Observations) -> bool {
    let Some(configuration) = cx.document().child("configuration") else { return false };
    let resources = resources(configuration);
    let Some(clone) = resources.get(ban.clone) else { return false };

    let nodes: Option<BTreeSet<NodeId>> =
        ban.nodes.iter().map(|name| cx.node_named(name)).collect();
    let Some(nodes) = nodes.filter(|nodes| !nodes.is_empty()) else { return false };

    match mysql_primitive(clone) {
        Some(id) => nodes.iter().all(|node| has_stepped_down(cx, *node, clone, id)),
        None => is_drbd_in_sync(cx, clone, observations),
    }
}

/// Whether the MySQL server `id` on a node has been demoted, and its agent has withdrawn the score of a primary:
///
/// - The node is a member, and the last operation of the server there has completed.
/// - The server is not promoted there, and every primary has a higher promotion score. A missing score is the lowest.
fn has_stepped_down(cx: &Context, node: NodeId, clone: &Element, id: &str) -> bool {
    let cib = cx.document();
    let score =
        |node: NodeId| status::transient(cib, node, &format!("master-{id}"))?.parse::<i64>().ok();
    let is_settled = |recorded: history::ResourceHistory<'_>| {
        history::base(recorded.id()) == id && recorded.last().is_some_and(|last| !last.is_pending())
    };
    let mut primaries = cx.members().iter().filter(|member| is_promoted(cib, **member, clone));

    cx.is_member(node)
        && history::resources(cib, node).any(is_settled)
        && primaries.all(|primary| *primary != node && score(*primary) > score(node))
}

/// Whether a clone runs DRBD, and its primary reports that all peers are connected and up to date.
fn is_drbd_in_sync(cx: &Context, clone: &Element, observations: &Observations) -> bool {
    let agent = clone.descendants().find(|part| Facts::of_element(part).manages == Manages::Drbd);
    let Some(name) = agent.and_then(|primitive| value_of(primitive, "drbd_resource")) else {
        return false;
    };

    let of_primaries =
        observations.reports().iter().filter(|(node, _)| is_promoted(cx.document(), **node, clone));
    let reports =
        of_primaries.filter_map(|(_, report)| serde_json::from_slice::<NodeReport>(report).ok());
    reports
        .flat_map(|report| report.drbd)
        .any(|drbd| drbd.name == name && drbd.primary && drbd.is_fully_replicated())
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;
    use crm_core::model::status::StatusMut;

    use super::*;

    /// Whether the primary on n2 replaces that on n1, if only n2 has recorded its promotion.
    fn second_wins(first_position: &str, second_position: &str) -> bool {
        let clone = parse(
            "<clone id='c'><primitive id='db' class='ocf' provider='crm' type='mysql'/></clone>",
        )
        .unwrap();
        let mut joint = parse("<cib><configuration/><status/></cib>").unwrap();
        let mut status = StatusMut::new(&mut joint);
        for (node, name, position) in [(1, "n1", first_position), (2, "n2", second_position)] {
            status.set_standing(NodeId(node), name, Standing::Member);
            status.set_transient(name, "db-position", Some(position));
        }

        let side = |node, has_recorded| Side {
            nodes: vec![NodeId(node)],
            primaries: vec![NodeId(node)],
            is_primary_restarting: false,
            has_promoted: true,
            has_recorded,
        };
        keeps_theirs(&clone, &side(1, false), &side(2, true), &joint)
    }

    #[test]
    fn a_newer_record_does_not_replace_a_primary_with_more_transactions() {
        assert!(!second_wins("0-1-9", "0-1-5"));
        assert!(second_wins("0-1-5", "0-1-5"));
        assert!(second_wins("0-1-9", "0-1-5,0-2-7"));
    }
}
