//! Fence agents and plug-ins: which there are, and what they say.

use crm_core::cib::{Child, Element};
use crm_language::agents::{Agents as _, Installed};
use crm_lrm::FenceDevice;

use super::super::{Done, Failure, Run};
use super::devices::{agent, asking, options};
use super::{TIMEOUT, list, no_such, timeout};
use crate::exit::Exit;

/// `--list-installed`.
pub(super) fn installed(run: &mut Run<'_>, _: &str) -> Done {
    let agents = Installed::new(run.carried).list("stonith", None);
    list(run, "installed fence devices", Some("device"), "fence device", &agents);
    Ok(Exit::OK)
}

/// `--metadata`.
pub(super) fn metadata(run: &mut Run<'_>, _: &str) -> Done {
    let kind = run.options.last("agent").unwrap_or_default().to_string();
    let (limit, carried, name) = (timeout(run)?, run.carried.to_vec(), agent(&kind));
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || sender.send(Installed::new(&carried).description(&name)));
    let late = |_| Failure::new(Exit(124), "Can't get fence agent meta-data: Timer expired");
    let text =
        receiver.recv_timeout(if limit.is_zero() { TIMEOUT } else { limit }).map_err(late)?;
    let text = text.ok_or_else(|| no_such("Can't get fence agent meta-data: No such device"))?;
    run.say(text.trim_end());
    run.out.element(with_text("metadata", &text));
    Ok(Exit::OK)
}

/// `--validate`.
pub(super) fn validate(run: &mut Run<'_>, _: &str) -> Done {
    let kind = run.options.last("agent").unwrap_or_default().to_string();
    let device = FenceDevice {
        id: run.options.last("device").unwrap_or("validate").to_string(),
        agent: agent(&kind),
        params: options(run)?,
    };
    let limit = timeout(run)?;
    if Installed::new(run.carried).standalone().catalog.resolve(&device.agent).is_err() {
        let text = format!("Agent {kind} not found");
        say_verdict(run, &kind, "-2", false, &text);
        return Err(Failure::new(Exit::NO_SUCH, ""));
    }
    if kind.starts_with("external/") {
        run.out.error("Cannot validate Linux-HA fence agents: Operation not supported (95)");
        say_verdict(run, &kind, "-95", false, "");
        return Err(Failure::new(Exit(3), ""));
    }
    let result = asking(run, async |lrm| lrm.validate_device(&device, limit).await)?;
    let valid = result.confirmed();
    say_verdict(run, &kind, if valid { "0" } else { "-201" }, valid, &result.reason);
    Ok(if valid { Exit::OK } else { Exit::ERROR })
}

fn say_verdict(run: &mut Run<'_>, kind: &str, code: &str, valid: bool, said: &str) {
    let verdict = if valid { "succeeded" } else { "failed" };
    run.say(&format!("Validation of {kind} {verdict}"));
    let mut command = Element::new("command").with("code", code);
    if !said.is_empty() {
        run.say(said);
        command.push(with_text("output", said).with("source", "stderr"));
    }
    let validate = Element::new("validate").with("agent", kind).with("valid", valid.to_string());
    run.out.element(validate.with_child(command));
}

fn with_text(tag: &str, text: &str) -> Element {
    let mut element = Element::new(tag);
    element.nodes_mut().push(Child::Text(text.into()));
    element
}
