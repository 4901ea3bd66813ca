//! Compares the lease of a cluster without fencing with the time that its resources may take to stop.

use crm_core::lease::{self, StopOrder};
use crm_core::rules::Moment;
use crm_core::scalar::step::Step;
use crm_core::scheduler;

use super::{Finding, Rule, finding};
use crate::configuration::Configuration;

/// How many operations a finding names.
const NAMED: usize = 8;

pub(super) fn check(configuration: &Configuration) -> Option<Finding> {
    let properties = configuration.properties();
    if !properties.relies_on_leases() {
        return None;
    }
    let document = configuration.document();
    let input = scheduler::Input::new(&document, Moment::now());
    let order = StopOrder::of(&scheduler::check(&input));
    let (steps, needed) = order.longest();
    let lease = lease::duration(&properties);
    if needed <= lease {
        return None;
    }
    let mut named = steps[..steps.len().min(NAMED)].join(", ");
    if steps.len() > NAMED {
        named.push_str(", ...");
    }
    let text = format!(
        "the lease is {} s, but stopping may take {} s ({named}): after a network partition, a resource may be started \
         on one node while it is still stopping on another",
        lease.as_secs_f64(),
        needed.as_secs_f64()
    );
    let help = "raise quorum-lease (every failover waits for it), lower the stop timeouts, or configure fencing";
    Some(finding(Rule::ShortLease, "property quorum-lease", text, [Step::manual(help)]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Content, NoWorld, Notes, lines, parse};

    fn text(properties: &str) -> Option<String> {
        let empty = "<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration></cib>";
        let mut configuration = Configuration::new(&crm_core::cib::parse(empty).unwrap());
        let text = format!(
            "primitive fs ocf:x:y\nprimitive db ocf:x:y op stop interval=0 timeout=60s\ngroup g fs db\nproperty {properties}"
        );
        for line in lines(&text) {
            if let Content::Words(words) = line.content {
                configuration.add(parse(&words, &NoWorld, &Notes::default()).unwrap()).unwrap();
            }
        }
        check(&configuration).map(|finding| finding.text)
    }

    #[test]
    fn the_lease_must_cover_all_stops_in_sequence() {
        let short = text("stonith-enabled=false quorum-lease=70s").unwrap();
        assert!(
            short.contains("is 70 s, but stopping may take 80 s (stop db, stop fs)"),
            "{short}"
        );
        assert!(text("stonith-enabled=false").unwrap().contains("is 0.5 s"));
        assert_eq!(text("stonith-enabled=false quorum-lease=80s"), None);
        assert_eq!(text("stonith-enabled=true"), None);
        assert_eq!(text("stonith-enabled=false no-quorum-policy=ignore"), None);
    }
}
