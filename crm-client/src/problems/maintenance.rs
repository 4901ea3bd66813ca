//! A maintenance that has been forgotten. It is only a notice at first, and a warning after a day.

use std::collections::BTreeMap;

use super::{Assessment, Code, NO_SUBJECT, Problem};
use crate::describe::ctime;
use crate::service::Observed;

const OVERDUE_S: i64 = 86_400;

/// The notices of the present maintenances, each by the name under which the bulletin has its beginning.
pub fn notices<'a>(
    assessment: &Assessment,
    problems: &'a [Problem],
) -> BTreeMap<String, &'a Problem> {
    let cluster = &*assessment.cluster;
    let is_held = |id: &str| {
        let mut resources = cluster.resources.iter();
        resources.any(|resource| resource.maintenance && *resource.xml_id == *id)
    };

    let mut all = BTreeMap::new();
    for problem in problems {
        let subject = problem.subject.as_deref().unwrap_or_default();
        let is_maintenance = match problem.code {
            Code::Maintenance | Code::NodeMaintenance => true,
            Code::ResourceUnmanaged => !cluster.options.maintenance && is_held(subject),
            _ => false,
        };

        if is_maintenance {
            all.insert(format!("{}/{subject}", problem.code), problem);
        }
    }
    all
}

pub(super) fn overdue(
    assessment: &Assessment,
    observed: &Observed,
    now: i64,
    known: &[Problem],
) -> Vec<Problem> {
    let mut problems = Vec::new();

    for (name, notice) in notices(assessment, known) {
        let Some(&since) = observed.bulletin.maintenance_since.get(&name) else { continue };
        if now.saturating_sub(since) < OVERDUE_S {
            continue;
        }

        let subject = notice.subject.as_deref().unwrap_or("the cluster");
        let text = format!("{subject} has been in maintenance since {}", ctime(since));
        problems.push(Problem::new(
            Code::MaintenanceOverdue,
            NO_SUBJECT,
            text,
            notice.steps.clone(),
        ));
    }
    problems
}
