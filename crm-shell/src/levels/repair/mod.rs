//! The level `repair`: the commands for the guided repairs of [`crm_stacks`].

use crm_client::failure::Outcome;
use crm_language::vocabulary::boolean;
use crm_stacks::mysql_drbd::layout;
use crm_stacks::mysql_drbd::repair::rebuild::Options;
use crm_stacks::mysql_drbd::repair::{self, ResourceName};
use crm_stacks::mysql_replication::reseed::{self, Consent};

use crate::command::{Action, Argument, Call, Command};
use crate::session::Session;

/// The commands of this level.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "rebuild",
        "rebuild <resource> [<node>] [disk=<path>] [erase=true]",
        "copy the data of a DRBD resource to a new disk or node",
        (1, Some(4)),
        &[Argument::Resource, Argument::Node, Argument::Any],
        Action::Run(rebuild),
    )
    .help(
        "The copy on <node>, by default the one that has lost its disk or differs, is ERASED after a question, and the service\n\
         keeps running. Another node must have the current data. A new node gets DRBD's configuration from that node, and takes\n\
         the place of one that was removed from the cluster. Add disk if the path has changed, and erase=true if the disk\n\
         has other data.",
    ),
    Command::new(
        "split-brain",
        "split-brain <resource> [<node>]",
        "reconnect DRBD, and if necessary discard the changes of one node",
        (1, Some(2)),
        &[Argument::Resource, Argument::Node],
        Action::Run(split_brain),
    )
    .help(
        "It first tries to connect without a loss. If both nodes have written while they were separated, it asks, and then\n\
         DISCARDS the changes of <node>. That is by default the node that does not serve the clients, and never the one\n\
         whose copy was accepted.",
    ),
    Command::new(
        "accept",
        "accept <resource> [<node>]",
        "start from an older DRBD copy, because the newer one is lost",
        (1, Some(2)),
        &[Argument::Resource, Argument::Node],
        Action::Run(accept),
    )
    .help(
        "It says since when the copy is behind, and asks. It refuses while a node that is online may have newer data.\n\
         It also refuses an Inconsistent copy: an unfinished resynchronization leaves a mixture of old and new blocks,\n\
         which is no usable file system.",
    ),
    Command::new(
        "reseed",
        "reseed <rsc> <node>",
        "replace the data of a MariaDB or MySQL replica with a copy of the primary's",
        (2, Some(2)),
        &[Argument::Resource, Argument::Node],
        Action::Run(reseed),
    )
    .help(
        "For a replica of ocf:crm:mysql that has diverged, cannot start, or has an empty data directory. It warns of what the \
         node may lose, and asks; -F answers. The primary must be running on another node, and keeps serving. The old files \
         are kept in .crm-reseed in the data directory, so its disk needs room for both.\n\n\
         MariaDB needs mariadb-backup on both nodes, and the primary must reach the replica's reseed_port (4444). MySQL uses \
         its clone plug-in. The command ends when the replica can be promoted. After Ctrl-C the copy continues; 'crm status' \
         shows its progress. Put the node in standby to cancel it.",
    ),
];

fn resource_name<'a>(call: &'a Call<'_>) -> ResourceName<'a> {
    ResourceName { text: &call.arguments[0].text, place: call.place(0) }
}

fn rebuild(session: &mut Session, call: &Call<'_>) -> Outcome {
    let mut options = Options::default();
    for word in call.arguments.iter().skip(1).map(|word| word.text.as_str()) {
        match word.split_once('=') {
            None if options.node.is_none() => options.node = Some(word),
            Some(("disk", path)) => {
                options.disk = layout::require_plain(path).map(|()| Some(path))?
            }
            Some(("erase", value)) => {
                options.may_erase = boolean(value).ok_or_else(|| call.usage())?
            }
            _ => return Err(call.usage()),
        }
    }

    repair::rebuild::rebuild(session, &resource_name(call), &options)
}

fn split_brain(session: &mut Session, call: &Call<'_>) -> Outcome {
    repair::split_brain::split_brain(session, &resource_name(call), call.get(1))
}

fn accept(session: &mut Session, call: &Call<'_>) -> Outcome {
    repair::accept::accept(session, &resource_name(call), call.get(1))
}

fn reseed(session: &mut Session, call: &Call<'_>) -> Outcome {
    let resource = &call.arguments[0].text;
    let node = &call.arguments[1].text;

    reseed::reseed(session, resource, node, Consent::Needed)
}
