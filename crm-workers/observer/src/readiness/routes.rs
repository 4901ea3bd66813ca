//! Whether this node could answer clients in other networks.

use std::net::IpAddr;

use crm_api::observation::Need;
use resource_agents::interface::{self, DefaultRoute};

use super::jobs::Job;

/// A missing default route counts only if another node has one.
pub fn default_route(ip: IpAddr) -> Job {
    let family = if ip.is_ipv6() { "IPv6" } else { "IPv4" };
    let subject = format!("the default route for {family}");

    Job::new(Need::Resource, &subject.clone(), move |host| match interface::default_route(ip) {
        Ok(DefaultRoute::ByPolicy) => {
            host.skip(Need::Resource, &subject, "routing rules decide which packets use it")
        }
        Ok(route) => {
            let reason = format!(
                "it has no default route for {family}, so it cannot answer clients in other networks"
            );
            host.expect(Need::Resource, &subject, route == DefaultRoute::Main, reason);
        }
        // The check of the interface reports that.
        Err(error) => host.skip(Need::Resource, &subject, &error.to_string()),
    })
}
