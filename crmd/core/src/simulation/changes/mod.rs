//! Pairs of configurations: a random site, an edit of it, and a route by which the edit is applied.

mod access;
mod cases;
mod routes;
mod site;

use std::collections::BTreeSet;

use crm_client::predict::Outlook;
use crm_client::{Action, Client, Guards, Terms, Watch, Watched};
use crm_core::model::status::{self, changes, history::base};
use crm_language::diff;
use crm_messaging::group::NodeId;
use crm_sim::{Rng, seeds};

use super::world::World;
use super::world::things::{SLOW_STOP, Step};
use access::Connection;
use routes::{Route, TRIAL};
use site::{Edit, Site, below};

fn cluster(nodes: u32, seed: u64) -> World {
    let mut w = World::new(nodes, seed);
    (w.two_node, w.kills_agents) = (nodes == 2, true);
    (1..=nodes).for_each(|n| w.boot(NodeId(n)));
    w.merge_all();
    w.rest();
    w
}

struct Case {
    old: Site,
    new: Site,
    edits: Vec<Edit>,
    /// The services that were edited, other than by a rename that needs no restart.
    edited: BTreeSet<usize>,
    /// Its route states the renames.
    states_renames: bool,
}

impl Case {
    fn draw(edits: &[Edit], random: &mut Rng) -> Case {
        let attempt = || {
            let old = Site::draw(random);
            let (mut new, mut edited) = (old.clone(), BTreeSet::new());
            for &edit in edits {
                edited.extend(new.edit(edit, random)?.into_iter().filter(|_| !edit.is_rename()));
            }
            for member in old.members().filter(|member| !member.is_known) {
                if new.members().any(|heir| heir.key == member.key && heir.id != member.id) {
                    edited.extend(
                        [&old, &new].iter().filter_map(|site| site.number_of(&member.thing)),
                    );
                }
            }
            let edits = edits.to_vec();
            (new.text() != old.text()).then_some(Case {
                old,
                new,
                edits,
                edited,
                states_renames: false,
            })
        };
        // No site has enough services for some combinations.
        let found = std::iter::repeat_with(attempt).take(10_000).flatten().next();
        found.unwrap_or_else(|| Case::draw(&edits[1..], random))
    }

    /// Whether a new member gets the ID of one that is renamed.
    fn reuses_id(&self) -> bool {
        let renames = self.old.renames(&self.new);
        renames.iter().any(|(old, _)| self.new.members().any(|member| member.id == *old))
    }

    fn fits(&self, route: Route) -> bool {
        let removes =
            |it: &Edit| matches!(it, Edit::RemoveMember | Edit::RemoveService | Edit::RemoveStack);
        let is_gone = |member: &site::Member| self.new.members().all(|heir| heir.id != member.id);
        let prunes = self.old.members().any(is_gone) || !self.old.renames(&self.new).is_empty();
        match route {
            Route::Batch => !self.edits.contains(&Edit::Break),
            // Only the command can say that an ID passes to another resource.
            _ if self.edits.contains(&Edit::ReuseId) => false,
            Route::Delete => self.edits.iter().all(removes),
            Route::Apply => {
                matches!(self.edits[..], [edit] if !removes(&edit) && !prunes)
            }
            _ => true,
        }
    }

    /// `outlook` is none where a failure makes the preview void.
    fn judge(&self, w: &mut World, outlook: Option<&Outlook>, held: &BTreeSet<String>) {
        w.rest();
        // Every monitor runs once more.
        w.run_for(11_000);
        assert_eq!(w.fence_calls, [], "a node was fenced");
        let (cib, steps) = (w.coordinator().replica().cib(), &w.things.steps);
        assert_eq!(
            Vec::from_iter(status::node_states(cib).flat_map(|it| it.fail_counts())),
            [],
            "failures remain"
        );
        assert!(changes::removals(cib).next().is_none(), "a removal is not complete");
        let wanted = BTreeSet::from_iter(self.new.members().map(|it| it.thing.clone()));
        assert_eq!(running(w), &wanted - held, "other things run than are configured");
        let touched = [&self.old, &self.new].map(|site| site.things_around(self.edited.clone()));
        for step @ Step { action, thing, resource, .. } in steps {
            assert!(
                touched.iter().any(|all| all.contains(&**thing)),
                "an untouched service is disturbed: {step:?}"
            );
            let mut effects = outlook
                .iter()
                .flat_map(|it| &it.effects)
                .filter(|it| base(&it.subject) == base(resource));
            let is_named = effects.any(|it| {
                if matches!(&**action, "stop" | "demote") {
                    it.disturbs
                } else {
                    it.action != "stop"
                }
            });
            assert!(
                is_named || outlook.is_none(),
                "the preview lacks {step:?}:\n{}",
                outlook.unwrap().text(true)
            );
        }
        assert!(
            outlook.is_none_or(|it| !it.text(true).contains("not become stable")),
            "the preview does not settle"
        );
        self.check_order(steps);
        if outlook.is_some() {
            self.check_outages(steps);
        }
    }

    /// The services that the change connects with the one that manages a thing.
    fn related(&self, thing: &str) -> BTreeSet<usize> {
        let sites = [&self.old, &self.new];
        let numbers = |thing: &str| {
            BTreeSet::from_iter(sites.iter().filter_map(|site| site.number_of(thing)))
        };
        let mut related = numbers(thing);
        for _ in 0..self.old.services.len() {
            sites.iter().for_each(|site| site.connect(&mut related));
            for member in self.old.members() {
                let homes = numbers(&member.thing);
                if !homes.is_disjoint(&related) {
                    related.extend(homes);
                }
            }
        }
        related
    }

    /// Nothing that stays is down for longer than the stops within its own service take.
    fn check_outages(&self, steps: &[Step]) {
        /// For all starts, probes and quick stops together.
        const REST: u64 = 15_000;

        for member in self.old.members() {
            let stays = |heir: &site::Member| {
                heir.key == member.key
                    && (heir.id == member.id || member.is_known || self.states_renames)
            };
            let own = || steps.iter().filter(|step| step.thing == member.thing);
            let stop = own().find(|step| step.action == "stop");
            let start = own().rfind(|step| step.action == "start");
            let Some((stop, start)) = stop.zip(start).filter(|_| self.new.members().any(stays))
            else {
                continue;
            };

            let related = self.related(&member.thing);
            let is_slow_stop = |step: &&Step| {
                let is_slow = |other: &site::Member| {
                    other.thing == step.thing && other.options.contains("slow")
                };
                let is_related =
                    self.old.number_of(&step.thing).is_some_and(|number| related.contains(&number));
                step.action == "stop"
                    && step.is_end
                    && is_related
                    && self.old.members().any(is_slow)
            };
            let limit = REST + SLOW_STOP * steps.iter().filter(is_slow_stop).count() as u64;
            let outage = start.at.saturating_sub(stop.at);
            assert!(
                outage <= limit,
                "{} was down for {outage} ms instead of {limit} at most",
                member.id
            );
        }
    }

    /// What is removed has stopped after what needed it, and before what it needed.
    fn check_order(&self, steps: &[Step]) {
        let is_same = |old: &site::Member, new: &site::Member| {
            old.id == new.id || old.is_known && old.key == new.key
        };
        let is_removed = |old: &site::Member| self.new.members().all(|new| !is_same(old, new));
        let is_step_of = |step: &Step, action: &str, member: &site::Member| {
            step.action == action && base(&step.resource) == member.id
        };
        for added in
            self.new.members().filter(|new| self.old.members().all(|old| !is_same(old, new)))
        {
            let number = self.new.number_of(&added.thing);
            let is_awaited = |old: &&site::Member| {
                let is_neighbour = self.old.number_of(&old.thing) == number
                    && !self.edits.contains(&Edit::Regroup);
                let survives = |other: &site::Member| {
                    self.old.number_of(&other.thing) == number && !is_removed(other)
                };
                is_removed(old)
                    && (old.thing == added.thing
                        || is_neighbour && self.old.members().any(survives))
            };
            let awaited = Vec::from_iter(self.old.members().filter(is_awaited));
            let last_stop = steps
                .iter()
                .rposition(|step| awaited.iter().any(|old| is_step_of(step, "stop", old)));
            for step in &steps[..last_stop.unwrap_or(0)] {
                assert!(
                    !is_step_of(step, "start", added),
                    "{step:?} comes before the end of the removal"
                );
            }
        }
        // The new order of the survivors may contradict the old one.
        let keeps_order = !self.edits.iter().any(|it| matches!(it, Edit::Reorder | Edit::Regroup));
        for (first, then) in self.old.order() {
            if is_removed(first) && is_removed(then)
                || keeps_order && (is_removed(first) || is_removed(then))
            {
                for node in (1..=3).map(NodeId) {
                    let stop = |thing: &str, is_end| {
                        steps.iter().position(|it| {
                            (&*it.action, &*it.thing, it.node, it.is_end)
                                == ("stop", thing, node, is_end)
                        })
                    };
                    let order = stop(&then.thing, true).zip(stop(&first.thing, false));
                    assert!(
                        order.is_none_or(|(end, begin)| end < begin),
                        "{} stops before {} on {node}",
                        first.id,
                        then.id
                    );
                }
            }
        }
    }
}

fn running(w: &World) -> BTreeSet<String> {
    w.things.running.keys().map(|(thing, _)| thing.clone()).collect()
}

/// The dependents of a broken resource fail on every node, and must be back after the rollback.
fn break_and_revert(mut case: Case, route: Route, mut cluster: Connection<'_>) {
    let revision = cluster.establish(&case.old, None);
    cluster.0.things.steps.clear();
    if route.reverts() {
        cluster.establish(&case.new, (route == Route::Unconfirmed).then_some(TRIAL));
        assert!(running(cluster.0).len() < case.old.members().count(), "nothing has failed");
        cluster.revert(route, &revision);
    } else {
        let changeset = cluster.changeset(route, &case.new).unwrap();
        assert_eq!(
            cluster.execute(&changeset, Watch::RollBack(TRIAL * 9), Terms::default()).1,
            Watched::RolledBack
        );
    }
    case.new = case.old.clone();
    case.judge(cluster.0, None, &BTreeSet::new());
}

fn play(seed: u64) -> (Edit, Route) {
    let random = &mut Rng::new(seed);
    let mut edits =
        Vec::from_iter((0..=below(random, 3)).map(|_| Edit::ALL[below(random, Edit::ALL.len())]));
    if edits.contains(&Edit::Break) {
        edits = vec![Edit::Break];
    }
    let mut case = Case::draw(&edits, random);
    let route = std::iter::repeat_with(|| Route::ALL[below(random, Route::ALL.len())])
        .find(|it| case.fits(*it))
        .unwrap();
    case.states_renames = route == Route::Batch;
    let w = &mut cluster(2 + u32::from(below(random, 3) == 0), seed);
    w.trace(
        NodeId(1),
        format_args!("{edits:?} by {route:?} from\n{}to\n{}", case.old.text(), case.new.text()),
    );
    let mut cluster = Connection(w, NodeId(1 + u32::from(below(random, 2) == 0)));
    if edits == [Edit::Break] {
        break_and_revert(case, route, cluster);
        return (Edit::Break, route);
    }
    let revision = route.reverts().then(|| cluster.establish(&case.new, None));
    cluster.establish(&case.old, (route == Route::Unconfirmed).then_some(TRIAL));
    let all = running(cluster.0);
    if matches!(route, Route::Apply | Route::Prune | Route::Restore | Route::Batch)
        && case.edited.is_empty()
        && below(random, 2) == 0
    {
        cluster.act(&Action::Stop(vec![case.old.services[&below(random, 2)].id().into()]));
        cluster.0.rest();
    }
    let held = &all - &running(cluster.0);
    cluster.0.things.steps.clear();
    let outlook = match revision {
        Some(revision) => cluster.revert(route, &revision),
        None => {
            let changeset = match route {
                Route::Batch => cluster.batch(&case.old.renames(&case.new), case.new.text()),
                _ => cluster.changeset(route, &case.new).unwrap(),
            };
            if case.reuses_id() {
                let refusal =
                    Client::new(&mut cluster).commit(changeset.as_commit(), &Terms::default());
                assert!(
                    refusal.unwrap_err().to_string().contains("cannot pass to another resource")
                );
                return (Edit::ReuseId, route);
            }
            cluster.execute(&changeset, Watch::No, Terms::default()).0
        }
    };
    // The client has gone. Now the coordinator's daemon may die too.
    let dies = below(random, 3) == 0;
    if dies {
        w.run_for([random.below(100), random.below(SLOW_STOP)][below(random, 2)]);
        w.restart_daemon(w.coordinator_id());
    }
    case.judge(w, Some(&outlook).filter(|_| !dies), &held);

    // Every route has led to what the file says.
    let rest = Connection(w, NodeId(1)).changeset(Route::Prune, &case.new).unwrap();
    assert_eq!(diff::configurations(&rest.draft.start, &rest.draft.now, &[]), "");
    (edits[0], route)
}

#[test]
fn random_edits_are_safe_by_every_route() {
    let runs = seeds::run(0..2000, 60, play);
    if runs.is_complete {
        assert!(Edit::ALL.iter().all(|edit| runs.results.iter().any(|it| it.0 == *edit)));
        assert!(Route::ALL.iter().all(|route| runs.results.iter().any(|it| it.1 == *route)));
    }
}

#[test]
fn edits_that_have_found_faults() {
    for seed in [168, 312, 1552] {
        play(seed);
    }
}

#[test]
fn without_the_executor_the_judge_objects() {
    for edit in [Edit::RenameMember, Edit::RemoveStack] {
        let (case, w) = (Case::draw(&[edit], &mut Rng::new(1)), &mut cluster(2, 1));
        let (mut cluster, mut terms) = (Connection(w, NodeId(1)), Terms::default());
        cluster.establish(&case.old, None);
        cluster.0.things.steps.clear();
        terms.note.is_plain = true;
        let changeset = cluster.changeset(Route::Prune, &case.new).unwrap();
        let failure = seeds::failure(|| {
            cluster.execute(&changeset, Watch::No, terms);
            case.judge(cluster.0, None, &BTreeSet::new());
        });
        assert!(failure.is_some(), "{edit:?}");
    }
}

#[test]
fn in_maintenance_the_effects_are_deferred_and_the_guards_refuse() {
    for edit in [Edit::Change, Edit::RemoveStack, Edit::Replace] {
        let (case, w) = (Case::draw(&[edit], &mut Rng::new(2)), &mut cluster(2, 2));
        let mut cluster = Connection(w, NodeId(1));
        cluster.establish(&case.old, None);
        cluster.act(&Action::Maintenance { resource: None, on: true });
        cluster.0.rest();
        cluster.0.things.steps.clear();
        let changeset = cluster.changeset(Route::Prune, &case.new).unwrap();
        let outlook = Client::new(&mut cluster).preview_changeset(&changeset).unwrap().outlook;
        for (no_disruption, watch) in [(true, Watch::No), (false, Watch::RollBack(TRIAL))] {
            let refusal =
                Guards { no_disruption, watch, subjects: BTreeSet::new() }.refusal(&outlook);
            assert!(refusal.unwrap().text.contains("when the maintenance ends"));
        }
        cluster.execute(&changeset, Watch::No, Terms::default());
        cluster.0.rest();
        assert_eq!(cluster.0.things.steps, []);
        cluster.act(&Action::Maintenance { resource: None, on: false });
        case.judge(w, Some(&outlook), &BTreeSet::new());
    }
}

#[test]
fn a_removal_prevents_no_failover() {
    seeds::run(0..100, 10, |seed| {
        let random = &mut Rng::new(seed);
        let (case, w) =
            (Case::draw(&[Edit::Replace, Edit::RemoveMember], random), &mut cluster(3, seed));
        let mut cluster = Connection(w, NodeId(1));
        cluster.establish(&case.old, None);
        let changeset = cluster.changeset(Route::Prune, &case.new).unwrap();
        cluster.execute(&changeset, Watch::No, Terms::default());
        w.run_for(random.below(SLOW_STOP));
        // Only n1 can be promoted.
        w.crash(NodeId(2 + u32::from(below(random, 2) == 0)));
        w.rest();
        assert_eq!(
            (w.fencings, running(w)),
            (1, case.new.members().map(|it| it.thing.clone()).collect())
        );
    });
}
