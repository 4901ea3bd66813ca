//! `rsc_colocation` (P-72 to P-79).

use std::sync::Arc;

use crate::Score;
use crate::scalar::parse_bool;
use crate::scheduler::constraints::Constraints;
use crate::scheduler::constraints::orderings::order;
use crate::scheduler::model::{
    Colocation, OrderFlags, OrderOrigin, OrderSide, Ordering, Role, RscIx, Task,
};

use super::Reader;
use super::targets::{Set, Target};

/// One side of a colocation: the resource and the role it is about.
type Party<'s> = (RscIx, Option<&'s str>);

impl Reader<'_, '_> {
    /// Reads the constraint into colocations of two resources each.
    pub(super) fn colocation(&self, constraints: &mut Constraints) {
        let score = self.element.attr("score");
        let score = score.map_or(Score::ZERO, |text| constraints.options.score(text));
        let sets = self.finder.sets(constraints, self.doc, self.element);
        if !sets.is_empty() {
            self.colocate_sets(constraints, &sets, score);
            return;
        }
        let (Some(rsc), Some(with)) = (self.element.attr("rsc"), self.element.attr("with-rsc"))
        else {
            self.complain(
                constraints,
                format!("Ignoring constraint '{}' without resources", self.id),
            );
            return;
        };
        let roles = (self.element.attr("rsc-role"), self.element.attr("with-rsc-role"));
        let targets = (self.finder.target(constraints, rsc), self.finder.target(constraints, with));
        match targets {
            (Target::One(dependent), Target::One(primary)) => {
                let Some(dependent) = self.instance(constraints, dependent, "rsc-instance") else {
                    return;
                };
                let Some(primary) = self.instance(constraints, primary, "with-rsc-instance") else {
                    return;
                };
                let attribute = self.element.attr("node-attribute");
                let sides = ((dependent, roles.0), (primary, roles.1));
                self.colocate(constraints, self.id, score, sides, attribute);
            }
            (Target::Many, Target::Many) => {
                let id = self.id;
                self.complain(constraints, format!("Ignoring constraint '{id}' between two tags"));
            }
            (Target::Unknown, _) => self.unknown(constraints, rsc),
            (_, Target::Unknown) => self.unknown(constraints, with),
            _ => {
                let sides = [(rsc, roles.0), (with, roles.1)];
                let sets = sides.map(|(id, role)| self.finder.set_of(constraints, id, role));
                self.colocate_sets(constraints, &sets, score);
            }
        }
    }

    fn unknown(&self, constraints: &mut Constraints, id: &str) {
        let text = format!("Ignoring constraint '{}' because '{id}' does not exist", self.id);
        self.complain_of(id, constraints, text);
    }

    /// The instance that the deprecated `…-instance` attributes select (P-72).
    fn instance(
        &self,
        constraints: &mut Constraints,
        rsc: RscIx,
        attribute: &str,
    ) -> Option<RscIx> {
        let Some(number) = self.element.attr(attribute) else { return Some(rsc) };
        let found = constraints[rsc].clone_data().and_then(|_| {
            let wanted =
                |&&i: &&RscIx| constraints[i].instance.is_some_and(|n| n.to_string() == number);
            constraints[rsc].children.iter().find(wanted).copied()
        });
        if found.is_none() {
            let (id, rsc) = (self.id, constraints[rsc].id.clone());
            self.complain(
                constraints,
                format!("Ignoring constraint '{id}': {rsc} has no instance {number}"),
            );
        }
        found
    }

    /// Inside each set, and between each set and the one before it (P-74, P-75).
    fn colocate_sets(&self, constraints: &mut Constraints, sets: &[Set], score: Score) {
        let mut last: Option<&Set> = None;
        for set in sets {
            if let Some(id) = set.unknown.clone() {
                self.unknown(constraints, &id);
            }
            self.colocate_in_set(constraints, set, set.score_or(constraints, score));
            if let Some(last) = last {
                self.colocate_two_sets(constraints, last, set, score);
            }
            last = Some(set);
        }
    }

    fn colocate_in_set(&self, constraints: &mut Constraints, set: &Set, score: Score) {
        if score == Score::ZERO || !set.sequential {
            return;
        }
        let role = set.role.as_deref();
        if score > Score::ZERO {
            let with_previous = set.ordering.as_deref().is_none_or(|o| o == "group");
            for pair in set.members.windows(2) {
                let (first, second) = ((pair[0], role), (pair[1], role));
                let sides = if with_previous { (second, first) } else { (first, second) };
                let known = constraints.colocations.len();
                self.colocate(constraints, &set.id, score, sides, None);
                let given = self.element.attr("influence").and_then(parse_bool);
                let influence = given.unwrap_or(constraints[second.0].critical);
                if constraints.release.later_members_give_influence() {
                    constraints.colocations[known..]
                        .iter_mut()
                        .for_each(|it| it.influence = influence);
                }
            }
            return;
        }
        for &member in &set.members {
            // Pacemaker looks for the member's own id to end there. One that goes by the name of
            // what is inside it is kept from all others, and from itself.
            let others = set.members.iter().zip(&set.implied);
            let others = others.take_while(|&(&other, &implied)| other != member || implied);
            for (&other, _) in others {
                self.colocate(constraints, &set.id, score, ((member, role), (other, role)), None);
            }
        }
    }

    /// The earlier set depends on the later one (P-75). An unknown resource ends it where it is
    /// reached, so it does not matter inside a sequential set; but see N-80.
    fn colocate_two_sets(&self, constraints: &mut Constraints, a: &Set, b: &Set, score: Score) {
        let skips = constraints.release.sets_skip_the_unknown();
        let all = |set: &Set| {
            if skips && !set.sequential { set.known.clone() } else { set.members.clone() }
        };
        let primaries = if b.sequential { b.last.into_iter().collect() } else { all(b) };
        let one = a.sequential || (!skips && !b.sequential && b.unknown.is_some());
        let dependents = all(a).into_iter().take(if one { 1 } else { usize::MAX });
        for dependent in dependents {
            for &primary in &primaries {
                let sides = ((dependent, a.role.as_deref()), (primary, b.role.as_deref()));
                self.colocate(constraints, self.id, score, sides, None);
            }
        }
    }

    /// Adds one colocation, and for a prohibition the orderings it implies (P-72, P-73, P-77).
    fn colocate(
        &self,
        constraints: &mut Constraints,
        id: &str,
        score: Score,
        (dependent, primary): (Party<'_>, Party<'_>),
        attribute: Option<&str>,
    ) {
        if score == Score::ZERO {
            return;
        }
        let mut roles = [dependent.1, primary.1].into_iter().flatten();
        if constraints.release.constraints_must_be_readable()
            && roles.any(|word| Role::parse(word).is_none_or(|role| role == Role::Unknown))
        {
            self.complain(constraints, format!("Ignoring constraint '{id}' because of a role"));
            return;
        }
        let influence = self.element.attr("influence");
        if influence.is_some_and(|text| parse_bool(text).is_none()) {
            self.complain(
                constraints,
                format!("Ignoring the influence of '{id}': it is no boolean"),
            );
        }
        let influence = influence.and_then(parse_bool);
        let colocation = Colocation {
            id: id.into(),
            dependent: dependent.0,
            primary: primary.0,
            score,
            dependent_role: role_filter(dependent.1),
            primary_role: role_filter(primary.1),
            node_attribute: attribute.map(Into::into),
            influence: influence.unwrap_or(constraints[dependent.0].critical),
            internal: None,
        };
        let (dependent_role, primary_role) = (colocation.dependent_role, colocation.primary_role);
        let origin = colocation.id.clone();
        constraints.colocations.push(colocation);
        if score.is_forbidden() {
            let sides = ((dependent.0, dependent_role), (primary.0, primary_role));
            exclude(constraints, sides.0, sides.1, &origin);
            exclude(constraints, sides.1, sides.0, &origin);
        }
    }
}

/// Started means any role (P-72).
fn role_filter(word: Option<&str>) -> Option<Role> {
    let role = Role::parse(word?)?;
    (role != Role::Started && role != Role::Unknown).then_some(role)
}

/// One side loses its role before the other gains its own.
fn exclude(
    constraints: &mut Constraints,
    (loser, old): (RscIx, Option<Role>),
    (winner, new): (RscIx, Option<Role>),
    origin: &Arc<str>,
) {
    let losing: &[Task] = match old {
        Some(Role::Promoted) => &[Task::Demote],
        Some(Role::Unpromoted) => &[Task::Stop, Task::Promote],
        _ => &[Task::Stop],
    };
    let gaining: &[Task] = match new {
        Some(Role::Promoted) => &[Task::Promote],
        Some(Role::Unpromoted) => &[Task::Start, Task::Demote],
        _ => &[Task::Start],
    };
    for lose in losing {
        for gain in gaining {
            let first = OrderSide::task(loser, lose.clone());
            let then = OrderSide::task(winner, gain.clone());
            let (flags, origin) = (OrderFlags::ANTI_COLOC, OrderOrigin::Cib(origin.clone()));
            order(constraints, Ordering { first, then, flags, origin });
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::cib::parse;
    use crate::rules::Moment;
    use crate::scheduler::model::RscIx;
    use crate::scheduler::{Input, check};

    /// Who follows whom because of a colocation of two sets, each given by its attributes and
    /// members. There are A, B, C and D, and a clone K whose instance is known as I.
    fn colocated<const N: usize>(sets: [(&str, &str); N]) -> Vec<String> {
        let primitives: String = ["A", "B", "C", "D"]
            .iter()
            .map(|id| format!("<primitive id='{id}' class='ocf' provider='heartbeat' type='x'/>"))
            .collect();
        let sets: String = sets
            .iter()
            .map(|(attributes, members)| {
                let members = members.split(' ').map(|id| format!("<resource_ref id='{id}'/>"));
                format!("<resource_set {attributes}>{}</resource_set>", members.collect::<String>())
            })
            .collect();
        let cib = parse(&format!(
            "<cib crm_feature_set='3.16.1'><configuration><crm_config/><nodes>\
             <node id='1' uname='n1'/></nodes><resources>{primitives}<clone id='K'>\
             <primitive id='I' template='T'/></clone>\
             <template id='T' class='ocf' provider='heartbeat' type='x'/></resources>\
             <constraints><rsc_colocation id='c' score='5'>{sets}</rsc_colocation></constraints>\
             </configuration><status><node_state id='1' uname='n1'><lrm id='1'><lrm_resources>\
             <lrm_resource id='I' class='ocf' provider='heartbeat' type='x'><lrm_rsc_op id='o' \
             operation_key='I_start_0' operation='start' interval='0' call-id='1' rc-code='0' \
             op-status='0' transition-key='1:1:0:x' transition-magic='0:0;1:1:0:x'/>\
             </lrm_resource></lrm_resources></lrm></node_state></status></cib>"
        ))
        .unwrap();
        let cluster = check(&Input::new(&cib, Moment { epoch: 10_000, offset: 0 }));
        let id = |rsc: RscIx| cluster[rsc].id.to_string();
        let between = cluster.colocations.iter().filter(|c| &*c.id == "c");
        between.map(|c| id(c.dependent) + &id(c.primary)).collect()
    }

    #[test]
    fn between_two_sets_an_unknown_resource_counts_where_it_is_reached() {
        // An unknown resource ends what a constraint can say between two sets (P-75).
        let apart = "sequential='false'";
        assert_eq!(colocated([("", "A"), ("", "B C")]), ["AC"]);
        assert_eq!(colocated([("", "A"), ("", "B none")]), [""; 0]);
        assert_eq!(colocated([("", "A"), ("", "none C")]), ["AC"]);
        assert_eq!(colocated([("", "none A"), ("", "B")]), [""; 0]);
        assert_eq!(colocated([(apart, "A none"), ("", "B")]), ["AB"]);
        assert_eq!(colocated([(apart, "A B"), (apart, "C D")]), ["AC", "AD", "BC", "BD"]);
        assert_eq!(colocated([(apart, "A B"), (apart, "C none D")]), ["AC"]);
    }

    #[test]
    fn a_clone_by_the_name_of_its_instance_is_kept_from_all_of_a_set() {
        let apart = "id='c' score='-5'";
        assert_eq!(colocated([(apart, "A K B")]), ["KA", "BA", "BK"]);
        assert_eq!(colocated([(apart, "A I B")]), ["KA", "KK", "KB", "BA", "BK"]);
        assert_eq!(colocated([(apart, "A T")]), ["KA", "KK"], "by its template");
        assert_eq!(colocated([(apart, "K I")]), [""; 0], "by both names, its own first");
        assert_eq!(colocated([(apart, "I K")]), ["KK", "KK"], "by both names");
    }
}
