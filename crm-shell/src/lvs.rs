//! `lvs` at the prompt, in batches and after options of the shell.

use crm_client::failure::Outcome;
use crm_language::message::Message;
use crm_lvs::command::{Command, confirm_drain, look, selectors};

use crate::command::Call;
use crate::session::Session;
use crate::{daemon, editor};

pub(crate) const HELP: &str = "Without arguments: this node's services, real servers, connections and failed checks.\n\
    out, in: drain real servers (HOST or HOST:PORT), or put them back. With -w, the command waits for the cluster, \
    and fails unless the directors of this node have applied the change. out --wait also waits until their connections have ended.\n\
    check: show how an ldirectord.cf or keepalived.conf is understood; --host on that host, --table as ipvsadm --save -n would.\n\
    save, restore: print or load the kernel's table, in the format of ipvsadm --save.\n\
    reload: make the directors of this node read their files again.";

fn words<'a>(call: &Call<'a>) -> Vec<&'a str> {
    call.arguments.iter().map(|word| word.text.as_str()).collect()
}

/// Whether this call changes the cluster or the node.
pub(crate) fn changes(call: &Call<'_>) -> bool {
    Command::parse(&words(call)).is_some_and(|command| command.changes())
}

pub(crate) fn lvs(session: &mut Session, call: &Call<'_>) -> Outcome {
    let words = words(call);
    let command = Command::parse(&words).ok_or_else(|| call.usage())?;
    if command.changes() && !session.access.is_live() {
        let text = "this command changes the running directors, so it cannot work on a file or a shadow CIB";
        let help = "to drain a server there, use 'resource param DIRECTOR set out ADDRESS'";
        return Err(Message::error(text).help(help).into());
    }

    editor::settle(session)?;
    if session.printer.json && matches!(command, Command::Status) {
        return session.printer.print_json(&look()?);
    }
    if command.changes() {
        // Later commands have to read the configuration again.
        session.editor = None;
    }
    session.printer.print(&command.run()?);

    let Command::Drain { servers, out, waits } = command else { return Ok(()) };
    if session.options.wait || waits {
        daemon::wait_idle(session)?;
        confirm_drain(servers, out)?;
    }
    if waits {
        let addresses = Vec::from_iter(selectors(servers)?.iter().map(ToString::to_string));
        crm_stacks::drain::await_end(session, &addresses)?;
    }
    Ok(())
}
