//! Fencing devices as this node sees them. They are asked from here, without the daemon.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::devices::Devices;
use crm_language::agents::{Agents as _, Installed, block_on};
use crm_lrm::operation::AgentName;
use crm_lrm::{FenceDevice, Lrm, LrmConfig};

use super::super::{Done, Failure, Run, now, usage};
use super::{NAME, list, no_such, timeout};
use crate::exit::Exit;

/// The description of what `--register` adds, by which `--deregister` knows it.
const REGISTERED: &str = "registered by stonith_admin";

/// `--list-registered`.
pub(super) fn registered(run: &mut Run<'_>, _: &str) -> Done {
    run.limit_requests();
    let ids: Vec<String> = here(run)?.into_iter().map(|device| device.id).collect();
    list(run, "registered fence devices", Some("device"), "fence device", &ids);
    Ok(Exit::OK)
}

/// `--list`.
pub(super) fn capable(run: &mut Run<'_>, node: &str) -> Done {
    let (devices, limit) = (here(run)?, timeout(run)?);
    let ids = asking(run, async |lrm| {
        let mut ids = Vec::new();
        for device in devices {
            // One that does not answer is none that could fence, as far as can be told.
            if lrm.can_fence(&device, node, limit).await == Ok(true) {
                ids.push(device.id);
            }
        }
        ids
    })?;
    list(run, "registered fence devices", Some("device"), "fence device", &ids);
    Ok(Exit::OK)
}

/// `--list-targets`.
pub(super) fn targets(run: &mut Run<'_>, id: &str) -> Done {
    let limit = timeout(run)?;
    let failed = |why: &str| format!("Couldn't list targets: {why}");
    let device = find(run, id)?.ok_or_else(|| no_such(failed("No such device")))?;
    let hosts = asking(run, async |lrm| lrm.device_hosts(&device, limit).await)?;
    let hosts = hosts.map_err(|reason| Failure::new(Exit::ERROR, failed(&reason)))?;
    list(run, "fence targets", None, "fence target", &hosts);
    Ok(Exit::OK)
}

/// `--query`.
pub(super) fn query(run: &mut Run<'_>, id: &str) -> Done {
    let limit = timeout(run)?;
    let device = find(run, id)?.ok_or_else(|| no_such(""))?;
    let result = asking(run, async |lrm| lrm.check_device(&device, limit).await)?;
    match result.confirmed() {
        true => Ok(Exit::OK),
        false => Err(Failure::new(Exit::ERROR, result.reason)),
    }
}

/// `--register`: the device is added to the configuration, where all nodes see it.
pub(super) fn register(run: &mut Run<'_>, id: &str) -> Done {
    let agent = run.options.last("agent").unwrap_or_default().to_string();
    let params = options(run)?;
    run.until_current(|run| {
        let cib = run.cib()?;
        let mut changed = cib.clone();
        let resources = changed.child_or_insert("configuration").child_or_insert("resources");
        if resources.find_id(id).is_some_and(|known| !is_registered(known)) {
            let text =
                format!("{NAME}: {id} is already configured; change it with 'crm configure'");
            return Err(Failure::new(Exit(108), text));
        }
        resources.retain(|known| known.id() != Some(id));
        resources.push(primitive(id, &agent, &params));
        run.commit(&cib, &changed, &format!("{NAME} --register {id}"))
    })?;
    Ok(Exit::OK)
}

/// `--deregister`; what is configured by other means stays.
pub(super) fn deregister(run: &mut Run<'_>, id: &str) -> Done {
    run.until_current(|run| {
        let cib = run.cib()?;
        let mut changed = cib.clone();
        let resources = changed.child_or_insert("configuration").child_or_insert("resources");
        resources.retain(|known| known.id() != Some(id) || !is_registered(known));
        match changed == cib {
            true => Ok(()),
            false => run.commit(&cib, &changed, &format!("{NAME} --deregister {id}")),
        }
    })?;
    Ok(Exit::OK)
}

fn is_registered(resource: &Element) -> bool {
    resource.attr("description") == Some(REGISTERED)
}

/// The device as a resource that the cluster does not start: who registers it wants it for fencing.
fn primitive(id: &str, agent: &str, params: &BTreeMap<String, String>) -> Element {
    let set = |tag: &str, pairs: &BTreeMap<String, String>| {
        let mut set = Element::new(tag).with("id", format!("{id}-{tag}"));
        for (name, value) in pairs {
            let pair = Element::new("nvpair")
                .with("id", crm_core::cib::attributes::xml_id(&format!("{id}-{tag}-{name}")));
            set.push(pair.with("name", name).with("value", value));
        }
        set
    };
    let unmanaged = [("is-managed".to_string(), "false".to_string())].into();
    let mut primitive = Element::new("primitive")
        .with("id", id)
        .with("class", "stonith")
        .with("type", agent)
        .with("description", REGISTERED)
        .with_child(set("meta_attributes", &unmanaged));
    if !params.is_empty() {
        primitive.push(set("instance_attributes", params));
    }
    primitive
}

/// The parameters that `--option` and `--env-option` give.
pub(super) fn options(run: &Run<'_>) -> Result<BTreeMap<String, String>, Failure> {
    let mut params = BTreeMap::new();
    for option in run.options.values("option") {
        let wrong =
            || usage(NAME, &format!("Invalid option: -o {option}: Operation not permitted"));
        let (name, value) = option.split_once('=').ok_or_else(wrong)?;
        params.insert(name.to_string(), value.to_string());
    }
    for name in run.options.values("env-option") {
        let wrong = |_| usage(NAME, &format!("Invalid option: -e {name}"));
        let value = std::env::var(format!("OCF_RESKEY_{name}")).map_err(wrong)?;
        params.insert(name.to_string(), value);
    }
    Ok(params)
}

/// The devices that this node may run, as it would run them.
fn here(run: &mut Run<'_>) -> Result<Vec<FenceDevice>, Failure> {
    let (cib, local) = (run.cib()?, run.local_node()?);
    let devices = Devices::new(&cib, now());
    let allowed = devices.iter().filter(|device| !device.preference(&local).is_forbidden());
    let device = |device: crm_core::devices::Device<'_>| FenceDevice {
        id: device.id().to_string(),
        agent: agent(device.kind()),
        params: device.params(Some(&local)),
    };
    Ok(allowed.map(device).collect())
}

fn find(run: &mut Run<'_>, id: &str) -> Result<Option<FenceDevice>, Failure> {
    Ok(here(run)?.into_iter().find(|device| device.id == id))
}

/// The name of a fence agent or plug-in.
pub(super) fn agent(kind: &str) -> AgentName {
    AgentName { class: "stonith".into(), provider: None, kind: kind.into() }
}

/// Asks devices from this node.
pub(super) fn asking<T>(run: &Run<'_>, ask: impl AsyncFnOnce(&Lrm) -> T) -> Result<T, Failure> {
    let installed = Installed::new(run.carried).standalone();
    let config = LrmConfig {
        node_name: installed.around.node_name.clone(),
        paths: installed.catalog.paths.clone(),
        built_in: run.carried.to_vec(),
        secrets: crm_client::paths::secrets(),
        kill_grace: Duration::from_millis(500),
        ..LrmConfig::default()
    };
    let work = async {
        // Nothing is started here that would have results.
        let (results, _) = tokio::sync::mpsc::channel(1);
        let lrm = Lrm::new(config, results)?;
        Ok::<T, std::io::Error>(ask(&lrm).await)
    };
    let outcome = block_on(work).and_then(|outcome| outcome);
    outcome.map_err(|error| Failure::new(Exit(71), format!("agents cannot be run: {error}")))
}
