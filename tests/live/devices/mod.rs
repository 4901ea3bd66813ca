//! Fence agents and devices that speak the real protocol.
//!
//! Each family of devices is asked through its agent of Debian's packages `fence-agents` and `cluster-glue`, as the
//! daemon does it. The device is honest, or lies, hangs, is late, denies the login or is not there. Only what has switched the right
//! outlet off may count as fencing, and what went wrong must be told.
//!
//! Everything is in namespaces that the test makes. What the agents and the devices need (packages `ipmitool`,
//! `openipmi`, `nut-client`, `snmp`, `telnet`, `openssh-client`, `dropbear-bin`, `libvirt-clients`, `libvirt-daemon`, `tgt`,
//! `libiscsi7`) is taken from this machine, or from a directory into which packages were unpacked, which
//! `CRM_DEVICE_TOOLS` names. A family whose programs are missing is ignored, and they are named.
//! With `--nocapture`, `DEVICES_PRINT=1` shows what is told of devices that fail.

mod apc;
mod blades;
mod ipmi;
mod outlets;
mod place;
mod redfish;
mod remote;
mod scsi;
mod snmp;
mod ups;

use std::io::Write as _;
use std::time::{Duration, Instant};

use crm_lrm::operation::AgentName;
use crm_lrm::{FenceAction, FenceDevice, Lrm, PowerStatus};
use libtest_mimic::Failed;

use crate::runner::Case;
use outlets::Mood;
use place::{Device, Place};
pub use remote::{RELAY, relay};

/// One kind of device.
struct Family {
    name: &'static str,
    agent: &'static str,
    /// Programs, and `root` if only root can play it.
    needs: &'static [&'static str],
    /// The outlet of n2 if the device has several; it lists them then.
    outlet: Option<&'static str>,
    /// Whether a reboot ends with power.
    reboots: bool,
    /// The agent looks whether the device has done what it says.
    looks: bool,
    begin: fn(&Place, Mood) -> Result<Device, String>,
}

const FAMILIES: &[Family] = &[
    Family {
        name: "apc_by_telnet",
        agent: "fence_apc",
        needs: &["telnet"],
        outlet: Some("2"),
        reboots: true,
        looks: true,
        begin: apc::by_telnet,
    },
    Family {
        name: "apc_by_ssh",
        agent: "fence_apc",
        needs: &["root", "ssh", "dropbear", "dropbearkey"],
        outlet: Some("2"),
        reboots: true,
        looks: true,
        begin: remote::apc,
    },
    Family {
        name: "apc_by_snmp",
        agent: "fence_apc_snmp",
        needs: &["snmpget", "snmpset", "snmpwalk"],
        outlet: Some("2"),
        reboots: true,
        looks: true,
        begin: snmp::power,
    },
    Family {
        name: "ports_of_a_switch",
        agent: "fence_ifmib",
        needs: &["snmpget", "snmpset", "snmpwalk"],
        outlet: Some("2"),
        reboots: false,
        looks: true,
        begin: snmp::fabric,
    },
    Family {
        name: "ipmi",
        agent: "fence_ipmilan",
        needs: &["ipmitool", "ipmi_sim"],
        outlet: None,
        reboots: true,
        looks: true,
        begin: ipmi::board,
    },
    Family {
        name: "redfish",
        agent: "fence_redfish",
        needs: &[],
        outlet: None,
        reboots: true,
        looks: true,
        begin: redfish::board,
    },
    Family {
        name: "blades_by_telnet",
        agent: "fence_bladecenter",
        needs: &["telnet"],
        outlet: Some("2"),
        reboots: true,
        looks: true,
        begin: blades::by_telnet,
    },
    Family {
        name: "blades_by_snmp",
        agent: "fence_ibmblade",
        needs: &["snmpget", "snmpset", "snmpwalk"],
        outlet: Some("2"),
        reboots: true,
        looks: true,
        begin: snmp::blades,
    },
    Family {
        name: "power_supply",
        agent: "external/nut",
        needs: &["upscmd", "upsc"],
        outlet: None,
        reboots: true,
        // NUT passes the order on; that it was taken is all that the plug-in knows.
        looks: false,
        begin: ups::supply,
    },
    Family {
        name: "virtual_machines",
        agent: "fence_virsh",
        needs: &["root", "ssh", "dropbear", "dropbearkey", "virsh", "libvirtd"],
        // virsh takes a number for an id of its own.
        outlet: Some("vm2"),
        reboots: true,
        looks: true,
        begin: remote::virsh,
    },
];

/// How long a device has in these tests: no machine is so busy that an honest one needs it. And what one has that does
/// not do what it should.
const LONG: Duration = Duration::from_secs(600);
const SHORT: Duration = Duration::from_secs(20);
/// What a busy machine adds, and an agent that is asked first what it can do.
const BUSY: Duration = Duration::from_secs(300);

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for family in FAMILIES {
        let needs = move || place::needs(family.needs, family.agent);
        let play = move || place::play(async |place| switches(place, family).await);
        cases.push(Case::isolated(format!("{}_switches", family.name), needs, play));
        let play = move || place::play(async |place| fails(place, family).await);
        let mut case = Case::isolated(format!("{}_fails", family.name), needs, play);
        case.seconds = SHORT.as_secs().try_into().ok();
        cases.push(case);
    }
    for family in FAMILIES.iter().filter(|family| family.name == "ipmi") {
        let needs = move || place::needs(family.needs, family.agent);
        let play = move || place::play(async |place| closes_sessions(place, family).await);
        cases.push(Case::isolated("status_queries_leave_no_ipmi_session", needs, play));
    }
    let needs = || place::needs(scsi::NEEDS, "fence_scsi");
    let play = || place::play(async |place| scsi::reservations(place).await);
    cases.push(Case::isolated("reservations_cut_a_node_off", needs, play));
    cases
}

/// The resource as an administrator writes it. The agent waits so many seconds for each answer.
fn resource(family: &Family, device: &Device, patience: u16) -> FenceDevice {
    let mut params = device.params.clone();
    for answer in ["login_timeout", "power_timeout", "shell_timeout"] {
        params.insert(answer.into(), patience.to_string());
    }
    let (name, value) = match family.outlet {
        Some(outlet) => ("pcmk_host_map", format!("n1:{};n2:{outlet}", other(outlet))),
        None => ("pcmk_host_list", "n2".to_owned()),
    };
    params.insert(name.into(), value);
    if family.outlet.is_some() {
        params.insert("pcmk_host_check".into(), "dynamic-list".into());
    }
    let agent = AgentName { class: "stonith".into(), provider: None, kind: family.agent.into() };
    FenceDevice { id: family.name.into(), agent, params }
}

/// The outlet of n1.
fn other(outlet: &str) -> String {
    outlet.replace('2', "1")
}

/// Waits until an agent has said what it can do. It has a time-out for that, which is too short on a very busy machine;
/// then what it is asked is another thing.
async fn described(lrm: &Lrm, agent: &str) -> Result<(), Failed> {
    let name = AgentName { class: "stonith".into(), provider: None, kind: agent.into() };
    for _ in 0..20 {
        if lrm.metadata(&name).await.is_ok() {
            return Ok(());
        }
    }
    Err(format!("{agent} does not say what it can do").into())
}

fn check(right: bool, what: &str, said: &dyn std::fmt::Debug) -> Result<(), Failed> {
    if right { Ok(()) } else { Err(format!("{what}: {said:?}").into()) }
}

/// What an honest device has to do.
async fn switches(place: &Place, family: &Family) -> Result<(), Failed> {
    let device = (family.begin)(place, Mood::Honest)?;
    let lrm: &Lrm = &place.lrm()?;
    described(lrm, family.agent).await?;
    let fence = resource(family, &device, 240);
    let outlet = family.outlet.unwrap_or("1");
    let is = |outlet: &str, on: bool| {
        let state = (device.is_on)(outlet);
        check(state == Some(on), "the outlet is not what it should be", &(outlet, state))
    };
    let checked = lrm.check_device(&fence, LONG).await;
    check(checked.confirmed(), "it cannot be used", &checked)?;
    if family.outlet.is_some() {
        let hosts = lrm.device_hosts(&fence, LONG).await;
        check(hosts.iter().flatten().any(|host| host == outlet), "it does not list", &hosts)?;
    }
    for (node, known) in [("n2", true), ("n3", false)] {
        let said = lrm.can_fence(&fence, node, LONG).await;
        check(said == Ok(known), node, &said)?;
    }
    for (action, ends) in [(FenceAction::Off, false), (FenceAction::On, true)] {
        let said = lrm.fence(&fence, action, "n2", LONG).await;
        check(said.confirmed(), action.as_str(), &said)?;
        is(outlet, ends)?;
        let expected = match ends {
            _ if !family.agent.starts_with("fence_") => PowerStatus::Unsupported,
            true => PowerStatus::On,
            false => PowerStatus::Off,
        };
        let status = lrm.power_status(&fence, "n2", LONG).await;
        check(status == expected, "the power status is wrong", &(action, &status))?;
    }
    let said = lrm.fence(&fence, FenceAction::Reboot, "n2", LONG).await;
    check(said.confirmed(), "reboot", &said)?;
    is(outlet, family.reboots)?;
    // The outlet of the other node was never touched.
    family.outlet.map_or(Ok(()), |outlet| is(&other(outlet), true))
}

/// Status queries that overlap each other and a fencing, as for a node that stutters and then hangs.
async fn closes_sessions(place: &Place, family: &Family) -> Result<(), Failed> {
    let device = (family.begin)(place, Mood::Honest)?;
    let lrm: &Lrm = &place.lrm()?;
    described(lrm, family.agent).await?;
    let fence = resource(family, &device, 240);
    let query = || lrm.power_status(&fence, "n2", LONG);
    for _ in 0..5 {
        let answers = <[PowerStatus; 3]>::from(tokio::join!(query(), query(), query()));
        let answered = answers.iter().filter(|answer| **answer == PowerStatus::On).count();
        check(answered == 1, "the device did not get exactly one query", &answers)?;
    }
    let (_, fenced) = tokio::join!(query(), lrm.fence(&fence, FenceAction::Off, "n2", LONG));
    check(fenced.confirmed(), "it does not fence beside a query", &fenced)?;
    let sessions = ipmi::active_sessions(&device)?;
    check(sessions == 1, "there are sessions beside the one that counts them", &sessions)
}

/// Nothing that a bad device does is fencing.
async fn fails(place: &Place, family: &Family) -> Result<(), Failed> {
    let lrm: &Lrm = &place.lrm()?;
    let one = async |mood: Mood| -> Result<(), Failed> {
        let device = (family.begin)(place, mood)?;
        let mut fence = resource(family, &device, 4);
        if mood == Mood::Absent {
            fence.params.insert("ipport".into(), place::free_port()?.to_string());
        }
        let begin = Instant::now();
        let said = lrm.fence(&fence, FenceAction::Off, "n2", SHORT).await;
        if std::env::var_os("DEVICES_PRINT").is_some() {
            let took = begin.elapsed().as_secs();
            let _ =
                writeln!(std::io::stderr(), "{} {mood:?} ({took} s): {}", family.name, said.reason);
        }
        check(!said.confirmed(), "it counts as fencing", &(mood, &said))?;
        check(begin.elapsed() < SHORT + BUSY, "it takes too long", &mood)?;
        // Not only that it has failed.
        let told = said.reason.strip_prefix(&format!("{} ", fence.id));
        // fence_redfish has no word for a wrong password; then the exit code is all that can be told.
        let words = [": ", "did not answer", "with exit code"];
        let told = told.is_some_and(|told| words.iter().any(|word| told.contains(word)));
        check(told && !said.reason.contains("for usage"), "nothing is told", &(mood, &said))
    };
    let lies = async || if family.looks { one(Mood::Lies).await } else { Ok(()) };
    let (hangs, late) = (one(Mood::Hangs), one(Mood::Late));
    let (a, b, c, d, e) = tokio::join!(lies(), hangs, late, one(Mood::Denies), one(Mood::Absent));
    a.and(b).and(c).and(d).and(e)
}
