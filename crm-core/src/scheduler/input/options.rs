//! Cluster options (I-24 to I-31).

use crate::Score;
use crate::cib::Element;
use crate::model::properties::{self, Properties};
use crate::model::status;
use crate::scalar::{parse_bool, parse_int, parse_interval, parse_interval_checked};
use crate::scheduler::model::{
    Cluster, HealthStrategy, Options, PlacementStrategy, QuorumPolicy, Release, Severity, Subject,
};

use super::doc::Document;

/// Reads `crm_config` and the root's attributes into `cluster.options`.
pub fn load(cluster: &mut Cluster, doc: &Document<'_>) {
    let release = cluster.release;
    let values =
        Properties::of_section(doc.root, doc.section(properties::SECTION), cluster.now, release);
    if let Some(at) = values.next_change() {
        cluster.run.recheck(at);
    }
    let mut reader = Reader { release, values, complaints: Vec::new() };
    cluster.options = reader.options(doc.root);
    cluster.options.unfencing_in_use = unfencing_in_use(doc);
    let off = reader.values.text("stonith-action") == Some("poweroff");
    for text in reader.complaints {
        cluster.run.say(Severity::ConfigError, Subject::Cluster, text);
    }
    if off {
        let text = "'poweroff' for 'stonith-action' is deprecated; it is called 'off'";
        cluster.run.say(Severity::ConfigWarning, Subject::Cluster, text);
    }
}

struct Reader<'a> {
    release: Release,
    values: Properties<'a>,
    complaints: Vec<String>,
}

fn default_of(name: &str) -> &'static str {
    properties::find(name).map_or("", |property| property.default)
}

impl Reader<'_> {
    /// The value if it passes `valid`, else none and a complaint (I-25).
    fn checked<T>(
        &mut self,
        name: &str,
        default: &str,
        valid: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        let text = self.values.get(name)?;
        let value = valid(text);
        if value.is_none() {
            self.complaints.push(format!(
                "Using default value '{default}' for cluster option '{name}' because \
                 '{text}' is not valid"
            ));
        }
        value
    }

    fn bool(&mut self, name: &str) -> bool {
        self.checked(name, default_of(name), parse_bool).unwrap_or_else(|| self.values.is_on(name))
    }

    fn interval_text(&mut self, name: &str) -> std::sync::Arc<str> {
        let default = default_of(name);
        let valid = |text: &str| parse_interval_checked(Some(text)).1.then(|| text.into());
        self.checked(name, default, valid).unwrap_or_else(|| default.into())
    }

    fn seconds(&mut self, name: &str) -> i64 {
        i64::from(parse_interval(Some(&self.interval_text(name))) / 1000)
    }

    fn integer_text(&mut self, name: &str) -> std::sync::Arc<str> {
        let default = default_of(name);
        let valid = |text: &str| parse_int(text).map(|_| text.into());
        self.checked(name, default, valid).unwrap_or_else(|| default.into())
    }

    fn options(&mut self, root: &Element) -> Options {
        let attribute = |name: &str| root.attr(name).map(Into::into);
        let mut o = Options {
            have_quorum: status::has_quorum(root) == Some(true),
            validate_with: attribute("validate-with"),
            dc_uuid: status::coordinator(root).map(Into::into),
            feature_set: attribute("crm_feature_set"),
            ..Options::default()
        };
        o.symmetric = self.bool("symmetric-cluster");
        o.maintenance = self.bool("maintenance-mode");
        o.start_failure_fatal = self.bool("start-failure-is-fatal");
        o.startup_probes = self.bool("enable-startup-probes");
        o.shutdown_lock = self.bool("shutdown-lock");
        o.shutdown_lock_limit = self.seconds("shutdown-lock-limit");
        o.fencing = self.bool("stonith-enabled");
        o.fence_action = self.fence_action();
        o.fence_timeout_text = self.interval_text("stonith-timeout");
        o.fence_timeout = u64::from(parse_interval(Some(&o.fence_timeout_text)));
        o.have_watchdog = self.bool("have-watchdog");
        o.have_fence_device = o.have_watchdog;
        let at_once = self.release.fences_at_once();
        o.concurrent_fencing =
            self.checked("concurrent-fencing", &at_once.to_string(), parse_bool).unwrap_or(at_once);
        o.startup_fencing = o.fencing && self.bool("startup-fencing");
        o.priority_fencing_delay = self.seconds("priority-fencing-delay");
        if self.release.joining_may_time_out() {
            o.node_pending_timeout = self.seconds("node-pending-timeout");
        }
        if self.release.remotes_may_be_elsewhere() {
            o.fence_remote_without_quorum = self.bool("fence-remote-without-quorum");
        }
        o.cluster_delay = self.interval_text("cluster-delay");
        o.batch_limit = self.integer_text("batch-limit");
        let limit = self.integer_text("migration-limit");
        o.migration_limit = parse_int(&limit).is_some_and(|n| n > -1).then_some(limit);
        o.stop_all = self.bool("stop-all-resources");
        o.stop_orphans = self.bool("stop-orphan-resources");
        o.stop_orphan_actions = self.bool("stop-orphan-actions");
        o.remove_after_stop = !self.release.forgets_old_options() && self.bool("remove-after-stop");
        o.cluster_name = self.values.text("cluster-name").map(Into::into);
        o.placement = self.placement();
        self.health(&mut o);
        o.quorum_policy = self.quorum_policy(&o, root);
        o
    }

    fn fence_action(&mut self) -> std::sync::Arc<str> {
        let known = |text: &str| match text {
            "reboot" => Some("reboot"),
            "off" | "poweroff" => Some("off"),
            _ => None,
        };
        self.checked("stonith-action", "reboot", known).unwrap_or("reboot").into()
    }

    fn placement(&mut self) -> PlacementStrategy {
        let known = |text: &str| match text {
            "default" => Some(PlacementStrategy::Default),
            "utilization" => Some(PlacementStrategy::Utilization),
            "minimal" => Some(PlacementStrategy::Minimal),
            "balanced" => Some(PlacementStrategy::Balanced),
            _ => None,
        };
        self.checked("placement-strategy", "default", known).unwrap_or_default()
    }

    /// Reads the strategy for node health, and the scores of its colours (I-218).
    fn health(&mut self, o: &mut Options) {
        let known = |text: &str| match text {
            "none" => Some(HealthStrategy::None),
            "migrate-on-red" => Some(HealthStrategy::MigrateOnRed),
            "only-green" => Some(HealthStrategy::OnlyGreen),
            "progressive" => Some(HealthStrategy::Progressive),
            "custom" => Some(HealthStrategy::Custom),
            _ => None,
        };
        o.health = self.checked("node-health-strategy", "none", known).unwrap_or_default();
        let scoreless = Options::default();
        let mut score = |name: &str| {
            let default = default_of(name);
            let valid = |text: &str| {
                let word = matches!(text, "INFINITY" | "+INFINITY" | "-INFINITY");
                (word || parse_int(text).is_some()).then(|| scoreless.score(text))
            };
            self.checked(name, default, valid).unwrap_or_else(|| scoreless.score(default))
        };
        match o.health {
            HealthStrategy::None => {}
            HealthStrategy::MigrateOnRed => o.health_red = Score::MINUS_INFINITY,
            HealthStrategy::OnlyGreen => {
                o.health_red = Score::MINUS_INFINITY;
                o.health_yellow = Score::MINUS_INFINITY;
            }
            HealthStrategy::Progressive | HealthStrategy::Custom => {
                o.health_red = score("node-health-red");
                o.health_yellow = score("node-health-yellow");
                o.health_green = score("node-health-green");
            }
        }
        if o.health == HealthStrategy::Progressive {
            o.health_base = score("node-health-base");
        }
    }

    /// Reads what a partition without quorum does; without fencing, no node can be killed for it
    /// (I-29, I-30).
    fn quorum_policy(&mut self, o: &Options, root: &Element) -> QuorumPolicy {
        let new = self.release.knows_policy_fence();
        let known = |text: &str| match text {
            "stop" => Some(QuorumPolicy::Stop),
            "freeze" => Some(QuorumPolicy::Freeze),
            "ignore" => Some(QuorumPolicy::Ignore),
            "demote" => Some(QuorumPolicy::Demote),
            "suicide" => Some(QuorumPolicy::Suicide),
            // The newer name (N-25); older releases call it invalid.
            "fence" if new => Some(QuorumPolicy::Suicide),
            _ => None,
        };
        let policy = self.checked("no-quorum-policy", "stop", known).unwrap_or_default();
        if policy != QuorumPolicy::Suicide {
            return policy;
        }
        if !o.fencing {
            self.complaints.push(
                "Resetting no-quorum-policy to 'stop' because fencing is disabled".to_string(),
            );
            return QuorumPolicy::Stop;
        }
        let panic = root.attr("no-quorum-panic").and_then(parse_int).unwrap_or(0) != 0;
        if o.have_quorum || panic { QuorumPolicy::Suicide } else { QuorumPolicy::Stop }
    }
}

/// Whether some resource provides or requires unfencing. This looks at the text only, not at rules
/// or references (I-27).
fn unfencing_in_use(doc: &Document<'_>) -> bool {
    let asks = |block: &Element| {
        block.name() == "meta_attributes"
            && block.descendants().any(|pair| {
                pair.name() == "nvpair"
                    && matches!(pair.attr("name"), Some("provides" | "requires"))
                    && pair.attr("value") == Some("unfencing")
            })
    };
    let resources = doc.section("resources").is_some_and(|r| r.descendants().any(asks));
    resources || doc.section("rsc_defaults").is_some_and(|d| d.children().any(asks))
}
