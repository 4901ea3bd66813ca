//! `resource move`, `ban` and `clear`

use crm_core::cib::Element;
use crm_core::scalar::milliseconds;
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use crm_language::{Kind, SchemaVersion, World as _, is_member};
use crm_tools::compat::tools::resource::places::{cli_constraint, end_after};

use super::{is_promotable, owner, require, targets};
use crate::change::change;
use crate::command::Call;
use crate::editor::{self, open};
use crate::failure::{Failure, Outcome};
use crate::places::Places;
use crate::session::Session;
use crm_client::predict::forecast;

struct Moving {
    id: String,
    node: Option<String>,
    lifetime: Option<String>,
    force: bool,
    /// Wait until it runs there, and take the constraint away again.
    wait: bool,
}

impl Moving {
    /// How it ends, for the end of a message.
    fn end(&self) -> String {
        let until = self.lifetime.as_ref().map(|end| format!(" until {end}")).unwrap_or_default();
        format!("{until}; 'resource clear {}' removes the constraint", self.id)
    }
}

fn moving(session: &mut Session, call: &Call<'_>) -> Result<Moving, Failure> {
    let mut words = call.texts();
    let id = words.remove(0);
    let force = session.options.force || words.iter().any(|w| w == "force");
    let wait = words.iter().any(|w| w == "--wait");
    words.retain(|w| w != "force" && w != "--wait");
    editor::settle(session)?;
    session.editor = None;
    let editor = open(session)?;
    require(&editor.now, call)?;
    // The instances of a clone are placed as a whole.
    let id = owner(&editor.now, &id);
    let mut out = Moving { id, node: None, lifetime: None, force, wait };
    for (at, word) in words.into_iter().enumerate() {
        let iso =
            word.starts_with('P') && word.len() > 1 && word.chars().any(|c| c.is_ascii_digit());
        let duration = iso || plain_time(&word).is_some();
        if editor.now.has_node(&word) {
            out.node = Some(word);
        } else if duration || word.contains('-') && word.contains(':') {
            out.lifetime = Some(expiry(&word)?);
        } else {
            let near = crm_language::vocabulary::nearest(
                &word,
                editor.now.all_node_names().iter().map(String::as_str).collect::<Vec<_>>(),
            )
            .map(str::to_string);
            let mut message =
                Message::error(format!("node {word} not found")).at(call.place(at + 1));
            message.help = near.map(|n| format!("did you mean '{n}'?"));
            return Err(message.into());
        }
    }
    Ok(out)
}

/// A time with its unit, such as `10m`. A number alone may be meant for anything.
fn plain_time(text: &str) -> Option<jiff::Span> {
    let has_unit = text.ends_with(|c: char| c.is_ascii_alphabetic());
    let begins = text.starts_with(|c: char| c.is_ascii_digit());
    let ms = milliseconds(text).filter(|ms| begins && has_unit && *ms > 0)?;
    jiff::Span::new().try_milliseconds(i64::try_from(ms).ok()?).ok()
}

/// The end of a lifetime: a duration from now (`10m`, or as ISO 8601 has it), or a date as it is.
fn expiry(text: &str) -> Result<String, Failure> {
    if let Some(span) = plain_time(text) {
        return end_after(span).map_err(|e| Failure::from(format!("'{text}': {e}")));
    }
    if !text.starts_with('P') {
        return Ok(text.to_string());
    }
    let span: jiff::Span = text
        .parse()
        .map_err(|e| Failure::from(format!("'{text}' is not a duration such as PT10M: {e}")))?;
    end_after(span).map_err(|e| Failure::from(format!("'{text}': {e}")))
}

fn current_nodes(session: &mut Session, id: &str) -> Result<Vec<String>, Failure> {
    let editor = open(session)?;
    Ok(Places::of(&editor.base).running(id).into_iter().map(|p| p.node).collect())
}

pub(super) fn do_move(session: &mut Session, call: &Call<'_>) -> Outcome {
    let moving = moving(session, call)?;
    let Some(node) = moving.node.clone() else {
        return ban_here(session, call, moving, "move");
    };
    let (id, is_live) = (&moving.id, session.access.is_live());
    let (mut role, mut arrives) = ("Started", true);
    change(session, |session| {
        let editor = open(session)?;
        // Where an instance runs already, only the promoted role is left to move.
        let runs_there =
            Places::of(&editor.base).running(id).iter().any(|place| place.node == node);
        if runs_there && is_promotable(&editor.now, id) {
            role = if editor.now.schema() < SchemaVersion(3, 7) { "Master" } else { "Promoted" };
        }
        // A ban on the target would win, and so might an earlier move of another member of its group.
        let family = relatives(&editor.now, id);
        let is_ban = |name: &String| name.starts_with("cli-ban-");
        let mut stale = leftovers(&editor.now, &family, None);
        stale.retain(|name| !is_ban(name) && *name != format!("cli-prefer-{id}"));
        stale.extend(leftovers(&editor.now, &family, Some(&node)).into_iter().filter(is_ban));
        editor.now.delete(&stale)?;
        editor.now.put_constraint(cli_constraint(
            id,
            &node,
            false,
            role,
            moving.lifetime.as_deref(),
        ));
        arrives = !is_live
            || is_on(&forecast::settled(&editor.base, editor.now.root())?, id, &node, role);
        if moving.wait && !arrives && !moving.force {
            session.editor = None;
            let help = format!("'crm why {id} {node}' shows the reason; nothing was changed");
            return Err(Message::error(format!("{id} cannot move to {node} now"))
                .help(help)
                .into());
        }
        Ok(())
    })?;
    if moving.wait && is_live {
        return arrive(session, id, &node, role);
    }
    let what = if role == "Started" { id.clone() } else { format!("the promoted role of {id}") };
    session.note(format!("{what} now prefers {node} (constraint cli-prefer-{id}){}", moving.end()));
    if !arrives {
        session.warn(format!(
            "{what} cannot move to {node} now; 'crm why {id} {node}' shows the reason"
        ));
    }
    Ok(())
}

fn is_on(cib: &Element, id: &str, node: &str, role: &str) -> bool {
    let places = Places::of(cib).running(id);
    places.iter().any(|place| place.node == node && (place.promoted || role == "Started"))
}

/// Waits until a resource runs where it was sent, and removes the preference if it stays there without it.
fn arrive(session: &mut Session, id: &str, node: &str, role: &str) -> Outcome {
    crate::daemon::wait_idle(session)?;
    session.editor = None;
    if !is_on(&open(session)?.base, id, node, role) {
        let text = format!("{id} does not run on {node}; the constraint cli-prefer-{id} stays");
        let help =
            format!("'why {id}' shows the reason, 'resource clear {id}' removes the constraint");
        return Err(Message::error(text).help(help).into());
    }
    let editor = open(session)?;
    let mut without = editor.now.clone();
    without.delete(&[format!("cli-prefer-{id}")])?;
    let away = crm_client::predict::of_change(&editor.base, &without)?;
    if let Some(effect) = away.iter().find(|e| e.disturbs) {
        session.warn(format!(
            "{id} runs on {node} and stays there only with the constraint cli-prefer-{id} (else: {} {} {}); \
             'resource clear {id}' removes it",
            effect.action, effect.subject, effect.place
        ));
        return Ok(());
    }
    let constraint = format!("cli-prefer-{id}");
    change(session, |session| {
        open(session)?.now.delete(&[constraint])?;
        Ok(())
    })?;
    session.note(format!("{id} runs on {node}, and no constraint is left behind"));
    Ok(())
}

pub(super) fn ban(session: &mut Session, call: &Call<'_>) -> Outcome {
    let moving = moving(session, call)?;
    match moving.node.clone() {
        Some(node) => put_ban(session, &moving, &node),
        None => ban_here(session, call, moving, "ban"),
    }
}

/// Bans a resource from where it runs.
fn ban_here(session: &mut Session, call: &Call<'_>, moving: Moving, what: &str) -> Outcome {
    let nodes = current_nodes(session, &moving.id)?;
    match nodes.as_slice() {
        [node]
            if what == "ban" || moving.force || session.interactive || session.access.is_live() =>
        {
            put_ban(session, &moving, &node.clone())
        }
        [_, _, ..] => Err(Message::error(format!(
            "{} runs on {}; specify the node: No target node",
            moving.id,
            nodes.join(", ")
        ))
        .at(call.place(0))
        .into()),
        _ => Err(Message::error(format!("{what}: No target node, and {} runs nowhere", moving.id))
            .at(call.place(0))
            .help(format!("specify a node: {} {} <node>", what, moving.id))
            .into()),
    }
}

fn put_ban(session: &mut Session, moving: &Moving, node: &str) -> Outcome {
    change(session, |session| {
        let editor = open(session)?;
        let prefer = format!("cli-prefer-{}", moving.id);
        if editor.now.find(&prefer).is_some_and(|o| o.element.attr("node") == Some(node)) {
            editor.now.delete(&[prefer])?;
        }
        editor.now.put_constraint(cli_constraint(
            &moving.id,
            node,
            true,
            "Started",
            moving.lifetime.as_deref(),
        ));
        Ok(())
    })?;
    session.warn(format!(
        "{} may not run on {node} any more (constraint cli-ban-{}-on-{node}){}",
        moving.id,
        moving.id,
        moving.end()
    ));
    Ok(())
}

/// A resource and everything in it.
fn with_members(configuration: &Configuration, id: &str) -> Vec<String> {
    let element = configuration.find_resource(id).map(|object| object.element);
    let members =
        element.into_iter().flat_map(|e| e.descendants().skip(1)).filter(|e| is_member(e));
    members.filter_map(Element::id).chain([id]).map(str::to_owned).collect()
}

/// The outermost container of a resource and everything in it: a constraint on any of them moves it.
fn relatives(configuration: &Configuration, id: &str) -> Vec<String> {
    match configuration.find_resource(id).and_then(|object| object.parent?.id()) {
        Some(parent) => relatives(configuration, parent),
        None => with_members(configuration, id),
    }
}

/// The constraints that moves and bans of these resources have left, optionally only those about one node.
fn leftovers(configuration: &Configuration, ids: &[String], node: Option<&str>) -> Vec<String> {
    let is_leftover = |name: &str, id: &String| {
        name == format!("cli-prefer-{id}")
            || name == format!("cli-standby-{id}")
            || name.starts_with(&format!("cli-ban-{id}-on-"))
    };
    let is_on_node = |e: &Element| {
        let by_rule =
            || e.descendants().find(|x| x.attr("attribute") == Some("#uname"))?.attr("value");
        node.is_none() || e.attr("node").or_else(by_rule) == node
    };
    let mut all = configuration.objects();
    all.retain(|o| {
        o.kind == Kind::Location
            && ids.iter().any(|id| is_leftover(o.id, id))
            && is_on_node(o.element)
    });
    all.iter().map(|object| object.id.to_owned()).collect()
}

pub(super) fn clear(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (id, node) = (&call.arguments[0].text, call.get(1));
    let (mut removed, mut kept) = (Vec::new(), Vec::new());
    change(session, |session| {
        let now = &mut open(session)?.now;
        let ids = targets(now, id, call, 0)?;
        let inside: Vec<String> =
            ids.iter().flat_map(|id| with_members(now, &owner(now, id))).collect();
        let around: Vec<String> = ids.iter().flat_map(|id| relatives(now, id)).collect();
        removed = leftovers(now, &inside, node);
        now.delete(&removed)?;
        kept = leftovers(now, &around, node);
        Ok(())
    })?;
    match removed.as_slice() {
        [] => session.note(format!("there was nothing to clear for {id}")),
        all => session.note(format!("removed {}", all.join(", "))),
    }
    if !kept.is_empty() {
        session.warn(format!(
            "{} still applies to {id} through its group; clear the group",
            kept.join(", ")
        ));
    }
    Ok(())
}
