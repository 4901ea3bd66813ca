//! `cluster fence-test`: proves that every node can be switched off by somebody, before it has to be.

use std::time::{Duration, Instant};

use crm_client::failure::{Failure, Outcome};
use crm_client::fence_test::{FenceTest, Purpose, Verdict};
use crm_client::fencing;
use crm_core::model::status;
use crm_language::message::Message;

use crate::command::Call;
use crate::progress::Progress;
use crate::session::Session;
use crate::usage::Given;

/// How long a node may take to come back.
const BACK: Duration = Duration::from_secs(600);
/// A node that is a member for this long with its old boot ID has not been reset.
const UNCHANGED: Duration = Duration::from_secs(10);
const LOOK: Duration = Duration::from_secs(1);

/// `cluster fence-test [--for-real] [<node>]`.
pub fn fence_test(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let named = given.operand()?.map(|node| node.text.to_string());

    let state = session.access.state(None)?;
    let all: Vec<String> = state.members.iter().map(|member| member.name.clone()).collect();
    if let Some(unknown) = named.as_ref().filter(|name| !all.contains(name)) {
        return Err(format!("there is no node '{unknown}'").into());
    }
    let nodes = named.map_or(all, |node| vec![node]);
    let purpose = if given.has("--for-real") { Purpose::Drill } else { Purpose::Report };
    let line = Progress::begin(&session.printer, "every node asks its fencing devices");
    let test = FenceTest::run(session.access.as_mut(), &nodes, purpose);
    drop(line);
    let FenceTest { verdicts, silent, nameless, unused } = test?;
    say(session, &verdicts)?;
    for (node, why) in &silent {
        session.warn(format!("{node} has not asked its devices: {why}"));
    }
    for device in unused {
        session.warn(format!("{device} is in no fencing level, so it is neither used nor tested"));
    }
    for device in nameless {
        let text = format!(
            "{device} does not name its nodes: it is asked for them when one has to be fenced"
        );
        let cure = format!("crm resource param {device} set pcmk_host_list 'NODE ...'");
        session.printer.say(&Message::warning(text).help(cure));
    }
    if let Some(Verdict { node, .. }) = verdicts.iter().find(|verdict| verdict.ways.is_empty()) {
        return Err(Message::error(format!("no device can fence {node}"))
            .help("without fencing, its resources are not recovered elsewhere when it fails")
            .into());
    }
    match purpose {
        Purpose::Report => Ok(()),
        Purpose::Drill => for_real(session, &nodes, &state.local_node),
    }
}

fn say(session: &mut Session, verdicts: &[Verdict]) -> Outcome {
    if session.printer.json {
        return session.printer.print_json(&serde_json::json!(verdicts));
    }
    for verdict in verdicts {
        let ways = match verdict.ways.is_empty() {
            true => "NOBODY".to_string(),
            false => verdict.ways.join(", or "),
        };
        session.printer.print(&format!("{} can be fenced by {ways}", verdict.node));
        for trouble in &verdict.troubles {
            session.printer.print(&format!("    {trouble}"));
        }
    }
    Ok(())
}

/// Resets one node after the other, each when the one before is back.
pub(crate) fn for_real(session: &mut Session, nodes: &[String], own: &str) -> Outcome {
    for node in nodes.iter().filter(|node| *node != own) {
        let question = format!("Reset {node} now, without a clean stop of what runs there");
        if !session.ask(&question) {
            return Err("fence-test: not done without a confirmation (-F or -y)".into());
        }

        let old_boot = boot_of_member(session, node)?;
        let line = Progress::begin(&session.printer, format!("{node} is being fenced"));
        session.access.fence(&fencing::test_request(node))?;

        line.say(format!("the device has confirmed; waiting until {node} is back"));
        await_new_boot(session, node, old_boot.as_deref())?;
        drop(line);
        session.printer.print(&format!("{node} was fenced and is back"));
    }

    if nodes.iter().any(|node| node == own) {
        let text =
            format!("{own} is this node: run 'crm cluster fence-test --for-real {own}' on another");
        if nodes.len() == 1 {
            return Err(format!("nothing was tested, because {text}").into());
        }
        session.note(text);
    }
    Ok(())
}

/// The boot ID of a node that is online. It is empty if the node's release reports none.
fn boot_of_member(session: &mut Session, node: &str) -> Result<Option<String>, Failure> {
    let members = session.access.state(None)?.members;
    let Some(member) =
        members.iter().find(|member| member.name == node && member.online && !member.pending)
    else {
        return Ok(None);
    };

    let cib = session.access.cib_without_history()?;
    Ok(Some(status::boot(&cib, member.id).unwrap_or_default().to_string()))
}

/// A node that learns of its own fencing restarts its daemon and rejoins, so only a new boot ID proves the reset.
fn await_new_boot(session: &mut Session, node: &str, old_boot: Option<&str>) -> Outcome {
    let began = Instant::now();
    let mut unchanged_since = None;
    while began.elapsed() < BACK {
        match boot_of_member(session, node)? {
            None => unchanged_since = None,
            Some(boot) if boot.is_empty() || old_boot != Some(&boot) => return Ok(()),
            Some(_) if unchanged_since.get_or_insert_with(Instant::now).elapsed() > UNCHANGED => {
                return Err(Failure::from(format!(
                    "{node} was not reset, although the fence device has confirmed that: it has the same boot ID as before. \
                     The device may have reset another machine; correct the outlet or machine name that it has for {node}"
                )));
            }
            Some(_) => {}
        }
        std::thread::sleep(LOOK);
    }

    Err(Failure::from(format!("{node} was fenced and is not back after {} s", BACK.as_secs())))
}
