//! The systemd units and init scripts that resources manage, and the timeouts that suit them.

use std::time::Duration;

use crm_core::cib::Element;
use crm_core::scalar::step::Step;
use crm_lrm::Catalog;
use crm_lrm::agents::Interface;
use crm_lrm::operation::AgentName;
use crm_lrm::systemd::{self, Systemd, SystemdPlaces, UnitSettings};

use crate::agents::block_on;
use crate::configuration::Configuration;

/// The least timeout that is advised for a unit, as by Pacemaker.
const LEAST: Duration = Duration::from_secs(100);
/// The time that systemd gets after the unit's own timeout, to kill its processes and report that.
const MARGIN: Duration = Duration::from_secs(10);
/// How long systemd may take to describe a unit.
const QUERY_LIMIT: Duration = Duration::from_secs(5);

/// The unit behind an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unit {
    /// The full name, such as `nginx.service`.
    pub name: String,
    /// The cluster runs an init script, which a unit of the same name may duplicate.
    pub is_script: bool,
}

impl Unit {
    /// None for agents of other classes than `systemd`, `service` and `lsb`.
    pub fn of(class: &str, kind: &str) -> Option<Unit> {
        if !matches!(class, "systemd" | "service" | "lsb") {
            return None;
        }
        let name = AgentName { class: class.into(), provider: None, kind: kind.into() };
        let is_script = Catalog::default().resolve(&name).ok()?.interface != Interface::Systemd;
        Some(Unit { name: systemd::unit_name(kind), is_script })
    }

    /// The unit of a primitive, which may get its agent from a template.
    pub fn of_primitive(configuration: &Configuration, primitive: &Element) -> Option<Unit> {
        let resolved = configuration.resolved(primitive)?;
        Unit::of(resolved.attr("class")?, resolved.attr("type")?)
    }
}

/// What to do before a unit is disabled. There is nothing unless `resource` names the unit
/// `id` by an alias, which `systemctl disable` removes if the unit's `[Install]` section has created it.
pub fn before_disabling(resource: &str, unit: &Unit, id: &str) -> Option<Step> {
    if unit.is_script || id.is_empty() || unit.name == id {
        return None;
    }

    let kind = id.strip_suffix(".service").unwrap_or(id);
    let purpose = format!(
        "lets you first change {resource} to systemd:{kind}, because disabling can remove the alias {}",
        unit.name
    );
    Some(Step::repair(format!("crm configure edit {resource}")).which(purpose))
}

/// The settings of a unit on this node; none if it is not installed, or systemd does not answer.
pub fn settings(unit: &str) -> Option<UnitSettings> {
    if !systemd::is_installed(unit) {
        return None;
    }
    let query = async {
        let systemd = Systemd::new(SystemdPlaces::default());
        tokio::time::timeout(QUERY_LIMIT, systemd.settings(unit)).await
    };
    block_on(query).ok()?.ok()?.ok()?
}

/// The timeouts that are advised for the operations of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Advice {
    /// For `start`.
    pub start: Duration,
    /// For `stop`.
    pub stop: Duration,
    monitor: Duration,
    interval: Duration,
}

impl Advice {
    /// For an init script, which does not describe itself. These are Pacemaker's assumptions.
    pub(crate) const SCRIPT: Advice = {
        let all = Duration::from_secs(15);
        Advice { start: all, stop: all, monitor: all, interval: all }
    };

    /// For a unit as it is installed on this node.
    pub fn for_unit(unit: &str) -> Advice {
        let own = settings(unit).map(|it| (it.start_timeout, it.stop_timeout));
        let (start, stop) = own.unwrap_or_default();
        Advice::covering(start, stop)
    }

    /// A unit without a limit says nothing about the time that it needs.
    fn covering(start: Option<Duration>, stop: Option<Duration>) -> Advice {
        let cover =
            |own: Option<Duration>| own.unwrap_or_default().saturating_add(MARGIN).max(LEAST);
        let interval = Duration::from_secs(60);
        Advice { start: cover(start), stop: cover(stop), monitor: LEAST, interval }
    }

    /// The `resource-agent` document of a service with these timeouts.
    pub(crate) fn document(self, kind: &str) -> String {
        let seconds = |time: Duration| time.as_secs().to_string();
        let action = |name: &str, timeout: Duration| {
            Element::new("action").with("name", name).with("timeout", seconds(timeout))
        };
        let about = |tag: &str| Element::new(tag).with("lang", "en");
        let actions = Element::new("actions")
            .with_child(action("start", self.start))
            .with_child(action("stop", self.stop))
            .with_child(action("monitor", self.monitor).with("interval", seconds(self.interval)));
        Element::new("resource-agent")
            .with("name", kind)
            .with_child(Element::new("version").with_text("1.1"))
            .with_child(about("longdesc"))
            .with_child(about("shortdesc").with_text(kind))
            .with_child(Element::new("parameters"))
            .with_child(actions)
            .to_pretty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::Metadata;

    #[test]
    fn the_advice_exceeds_the_timeouts_of_the_unit_and_is_at_least_100_s() {
        let advised = |start: Option<u64>, stop: Option<u64>| {
            let advice =
                Advice::covering(start.map(Duration::from_secs), stop.map(Duration::from_secs));
            let metadata = Metadata::parse(&advice.document("db@a<b")).unwrap();
            assert_eq!((&*metadata.short, metadata.problems.len()), ("db@a<b", 0));
            ["start", "stop", "monitor"]
                .map(|name| metadata.operation(name, None, None).unwrap().timeout.clone().unwrap())
        };
        assert_eq!(advised(Some(90), Some(5)), ["100"; 3]);
        assert_eq!(advised(None, Some(900)), ["100", "910", "100"]);
    }

    #[test]
    fn a_name_with_a_dot_or_an_instance_is_a_service() {
        let name = |class, kind| Unit::of(class, kind).map(|unit| unit.name);
        assert_eq!(name("systemd", "php8.2-fpm").unwrap(), "php8.2-fpm.service");
        assert_eq!(name("systemd", "postgresql@15-main").unwrap(), "postgresql@15-main.service");
        assert_eq!(name("systemd", "srv.mount").unwrap(), "srv.mount");
        assert_eq!(name("ocf", "nginx"), None);
    }
}
