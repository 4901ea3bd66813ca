//! The distribution's MariaDB or MySQL unit, which competes with a server that an OCF agent starts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crm_api::unit_query::Units;
use crm_core::agents::{Database, Facts, Manages};
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::RscIx;
use crm_language::units::Unit;

use super::{Assessment, Code, Problem, Survey, is_probed_on, runs_on};

/// The unit's names in the distributions. They are often aliases of each other.
pub const UNITS: [&str; 3] = ["mariadb.service", "mysql.service", "mysqld.service"];
/// The data directory of the distributions' servers, and the directories of their PID files and sockets.
const DIRECTORIES: [&str; 4] = ["lib/mysql", "run/mysqld", "run/mysql", "run/mariadb"];

pub(super) fn is_server(it: &Assessment, rsc: RscIx) -> bool {
    let agent = &it.cluster[rsc].agent;
    &*agent.class == "ocf" && Facts::of(agent).manages == Manages::Database(Database::MySql)
}

/// Whether a resource shares no file with the distribution's server, so that it may be meant to run beside it.
fn has_own_files(it: &Assessment, rsc: RscIx) -> bool {
    let parameters = it.cluster.params(rsc, None);
    let is_own = |path: &str| {
        let path = Path::new(path.trim_start_matches("/var").trim_start_matches('/'));
        !DIRECTORIES.iter().any(|directory| path.starts_with(directory))
    };
    ["datadir", "pid", "socket"].into_iter().all(|name| parameters.get(name).is_some_and(is_own))
}

pub(super) fn check(
    it: &Assessment,
    rsc: RscIx,
    managed: &[(RscIx, Unit)],
    found: &BTreeMap<String, Units>,
    survey: &mut Survey,
) {
    let id = &*it.cluster[rsc].xml_id;
    for (node, units) in found.iter().filter(|(node, _)| is_probed_on(it, rsc, node)) {
        // A unit that is a resource itself is under the cluster's control.
        let mut seen: BTreeSet<_> =
            managed.iter().filter_map(|(_, unit)| Some(&units.get(&unit.name)?.id)).collect();
        let installed = UNITS.iter().filter_map(|name| units.get(*name));
        for unit in installed.filter(|unit| seen.insert(&unit.id)) {
            let state = match (unit.enabled, unit.active) {
                (true, true) => "enabled and active",
                (true, false) => "enabled",
                (false, true) => "active",
                (false, false) => continue,
            };
            let fact = format!("{} is {state} on {node}", unit.id);
            if has_own_files(it, rsc) {
                survey.notes.push(format!("{fact}, so {id} can run there only on another port"));
                continue;
            }
            let text =
                format!("{fact}: its server can prevent the start of {id}, or be mistaken for it");
            let mut disable = Step::repair(format!("systemctl disable --now {}", unit.id)).on(node);
            if unit.active && runs_on(it, rsc, node) {
                disable = disable.with_warning(format!(
                    "if that server is serving as {id}, the cluster then restarts it"
                ));
            }
            survey
                .problems
                .push(Problem::new(Code::UnitEnabled, id, text, [disable]).with_nodes([node]));
        }
    }
}
