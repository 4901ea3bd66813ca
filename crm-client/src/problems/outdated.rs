//! DRBD resources that cannot be promoted, because no copy that is up has the newest data.

use crm_core::scalar::step::Step;
use crm_drbd::conditions;

use super::{Assessment, Code, Problem, steps};
use crate::replicas::{Presence, Replica, Replicated};

pub(super) fn check(it: &Assessment) -> impl Iterator<Item = Problem> {
    let is_down = |data: &&Replicated| {
        it.services.iter().any(|service| service.name == data.clone && service.has_outage())
    };
    it.replicated.iter().filter(is_down).filter_map(problem)
}

fn problem(data: &Replicated) -> Option<Problem> {
    // A copy that is being started may be the good one, and a node that is not fenced may still write.
    let is_open = |copy: &Replica| {
        copy.is_promoted
            || copy.is_up_to_date()
            || copy.is_assigned && !(copy.is_active && copy.drbd.is_some())
    };
    if data.copies.iter().any(is_open) {
        return None;
    }
    let (up, down): (Vec<&Replica>, Vec<_>) = data.copies.iter().partition(|it| it.drbd.is_some());
    let statuses = up.iter().filter_map(|copy| Some((copy.drbd.as_ref()?, &copy.node)));
    let (status, best) = statuses.max_by_key(|(status, node)| (status.disk(), *node))?;
    if let Some(volume) = conditions::uninitialized(status) {
        let text = format!("{} is not promoted: {}", data.id, volume.text);
        return Some(Problem::new(
            Code::DataOutdated,
            &data.id,
            text,
            steps::of_agent(&volume.advice),
        ));
    }

    let (name, states) = (data.name(), Vec::from_iter(up.iter().map(|copy| data.describe(copy))));
    let bring_back = |copy: &&Replica| match copy.presence {
        Presence::Resting => Step::repair(format!("crm node online {}", copy.node)),
        Presence::Available => Step::manual(format!("repair {} on {}", data.id, copy.node)),
        Presence::Offline | Presence::Unclean => Step::manual(format!("bring {} back", copy.node)),
    };
    let mut steps: Vec<Step> = down.iter().map(bring_back).collect();
    if down.is_empty() {
        let purpose = "shows the replication link or the disk that you have to repair";
        steps.push(Step::inspect(format!("drbdadm status {name}"), purpose));
    }

    let is_lost = "only if the newer data is lost permanently";
    steps.push(match status.is_complete() {
        true => Step::destructive(format!("crm repair accept {name} {best}"), is_lost)
            .which("starts the service without it"),
        false => {
            Step::inspect("crm help repair accept", "explains why you have to restore a backup")
                .after(is_lost)
        }
    });

    let text =
        format!("{} is not promoted, because newer data may exist: {}", data.id, states.join("; "));
    let nodes = data.copies.iter().map(|copy| &copy.node);
    Some(Problem::new(Code::DataOutdated, &data.id, text, steps).with_nodes(nodes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survivor_that_has_missed_writes_is_told_since_when_and_what_to_do() {
        let mut data = Replicated::example(&["", "Secondary Connecting Unknown UpToDate DUnknown"]);
        (data.copies[0].presence, data.copies[0].is_assigned) = (Presence::Offline, false);
        assert_eq!(problem(&data), None);
        data.copies[1].is_banned = true;
        data.copies[1].drbd.as_mut().unwrap().isolated_since = Some(1000);
        let found = problem(&data).unwrap();
        assert!(found.text.ends_with(&format!(
            "n2 is outdated, disconnected since {} or earlier",
            crate::describe::ctime(1000)
        )));
        assert_eq!(found.commands(), ["crm repair accept r0 n2"]);
        data.copies[0].is_assigned = true;
        assert_eq!(problem(&data), None);
    }
}
