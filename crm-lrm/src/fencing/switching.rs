//! What a device does to its target when it fences, as far as its agent declares that.

use super::FenceDevice;
use crate::Lrm;
use crate::metadata::Metadata;
use crate::stonith::{Params, word};

/// How a device takes its target down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switching {
    /// It switches the power off and on in separate requests. After `off`, the target stays off.
    OffAndOn,
    /// It ends the target's boot, but another boot may follow at any time.
    Reset,
    /// It is not known to end the target's boot. It may only cut the target off from its network or storage.
    Unknown,
}

impl Lrm {
    /// How a device takes its target down.
    pub async fn switching(&self, device: &FenceDevice) -> Switching {
        // A plug-in of cluster-glue does not declare whether it can do more than a reset.
        if self.is_plugin(device) {
            return Switching::Reset;
        }

        match self.described(device).await {
            Some(agent) => switching(&agent, &device.params),
            None => Switching::Unknown,
        }
    }
}

fn switching(agent: &Metadata, params: &Params) -> Switching {
    // The agents for switch ports and shared disks have no `reboot`, or an `on` that unfences.
    if !agent.has("reboot") || agent.declares("on", "automatic") {
        return Switching::Unknown;
    }

    let has_plain_actions = ["reboot", "off", "on"]
        .into_iter()
        .all(|action| agent.has(action) && word(params, action) == action);

    let declared_method = agent.parameters.iter().find(|parameter| parameter.name == "method");
    let method =
        params.get("method").or(declared_method.and_then(|method| method.default.as_ref()));
    let cycles = method.is_some_and(|method| method.eq_ignore_ascii_case("cycle"));

    if has_plain_actions && !cycles { Switching::OffAndOn } else { Switching::Reset }
}

#[cfg(test)]
mod tests {
    use super::Switching::{OffAndOn, Reset, Unknown};
    use super::*;

    const ALL: &str = "<action name='on'/><action name='off'/><action name='reboot'/>";

    fn agent(default_method: &str, actions: &str) -> Metadata {
        crate::metadata::parse(&format!(
            "<resource-agent name='fence_x'><parameters><parameter name='method'>\
             <content type='select' default='{default_method}'/></parameter></parameters>\
             <actions>{actions}</actions></resource-agent>"
        ))
    }

    #[test]
    fn the_declared_actions_decide() {
        let unfencing = ALL.replace("name='on'", "name='on' automatic='1'");

        for (actions, expected) in [
            (ALL, OffAndOn),
            ("<action name='off'/><action name='reboot'/>", Reset),
            ("<action name='on'/><action name='off'/>", Unknown),
            (&unfencing, Unknown),
            ("", Unknown),
        ] {
            assert_eq!(switching(&agent("onoff", actions), &Params::new()), expected, "{actions}");
        }
    }

    #[test]
    fn a_device_that_is_configured_to_cycle_or_with_other_actions_only_resets() {
        for (default_method, name, value, expected) in [
            ("onoff", "method", "cycle", Reset),
            ("cycle", "ip", "192.0.2.1", Reset),
            ("cycle", "method", "onoff", OffAndOn),
            ("onoff", "pcmk_reboot_action", "off", Reset),
            ("onoff", "pcmk_off_action", "reboot", Reset),
            ("onoff", "pcmk_reboot_timeout", "900", OffAndOn),
        ] {
            let params = Params::from([(name.to_string(), value.to_string())]);
            assert_eq!(switching(&agent(default_method, ALL), &params), expected, "{name}={value}");
        }
    }
}
