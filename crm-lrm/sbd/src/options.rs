//! The command line of sbd. `SBD_OPTS` in its configuration has a part of one.

use std::path::PathBuf;

use clap::{ArgAction, Parser};

const COMMANDS: &str = "\
Commands:
  create                 Initialize the devices for sbd. ALL DATA ON THEM IS LOST
  allocate NODE          Give NODE a slot (a starting node does this itself)
  list                   Show the slots, each with the last message to its node
  message NODE MESSAGE   Send NODE a message: test, reset, off, crashdump, exit or clear.
                         LOCAL is this node
  ping NODE              Check whether NODE reads its slot
  dump                   Show the headers of the disks
  query-watchdog         Show the watchdogs of this machine, without opening them
  test-watchdog          Let the watchdog reset THIS MACHINE, NOW, to see whether it can

Without -d the disks are those of SBD_DEVICE, in the environment or in /etc/sysconfig/sbd or
/etc/default/sbd. The cluster daemon, crmd, replaces sbd's 'watch' command.";

/// What was asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Parser)]
#[command(
    name = "sbd",
    about = "Fence nodes by messages on shared disks",
    after_help = COMMANDS,
    no_binary_name = true,
    disable_help_subcommand = true
)]
pub struct Options {
    /// A disk, up to three in all
    #[arg(short = 'd', value_name = "DEVICE")]
    pub devices: Vec<PathBuf>,
    /// The name of this node [default: the host's]
    #[arg(short = 'n', value_name = "NODE")]
    pub node: Option<String>,
    /// create: a node that does not feed its watchdog is reset after this time [default: 5]
    #[arg(short = '1', value_name = "SECONDS")]
    pub watchdog: Option<u32>,
    /// create: whoever takes a free slot waits so long [default: 2]
    #[arg(short = '2', value_name = "SECONDS")]
    pub allocate: Option<u32>,
    /// create: how often nodes look for messages [default: 1]
    #[arg(short = '3', value_name = "SECONDS")]
    pub poll: Option<u32>,
    /// create: a message has had its effect after this time [default: 10, or twice that of -1]
    #[arg(short = '4', value_name = "SECONDS")]
    pub msgwait: Option<u32>,
    /// How long a disk may take to answer [default: 3]
    #[arg(short = 'I', value_name = "SECONDS")]
    pub patience: Option<u32>,
    /// The watchdog of this machine
    #[arg(short = 'w', value_name = "DEVICE", hide = true)]
    pub watchdog_device: Option<PathBuf>,
    /// The watchdog is used; given twice, it is not.
    #[arg(short = 'W', action = ArgAction::Count, hide = true)]
    pub with_watchdog: u8,
    /// The time-out of the watchdog is left as it is.
    #[arg(short = 'T', action = ArgAction::Count, hide = true)]
    pub keep_timeout: u8,
    /// 1: a node that was fenced does not start.
    #[arg(short = 'S', value_name = "MODE", hide = true)]
    pub start_mode: Option<u8>,
    /// What becomes of a node that has to go.
    #[arg(short = 'r', value_name = "ACTION", hide = true)]
    pub timeout_action: Option<String>,
    /// The cluster's health counts, too; given twice, it does not.
    #[arg(short = 'P', action = ArgAction::Count, hide = true)]
    pub with_cluster: u8,
    /// Options of sbd's own program that change nothing here.
    #[arg(
        short = 'D',
        short_aliases = ['c', 'z', 'R', 'Z', 'v'],
        action = ArgAction::Count,
        hide = true
    )]
    pub ignored: u8,
    /// The same with values.
    #[arg(short = '5', short_aliases = ['C', 'F', 't', 'p', 's'], value_name = "VALUE", hide = true)]
    pub ignored_values: Vec<String>,
    /// One of the commands below, with what it is about
    #[arg(value_name = "COMMAND")]
    pub command: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Options {
        Options::try_parse_from(line.split(' ')).unwrap()
    }

    #[test]
    fn command_lines_of_sbd_are_understood() {
        let options = parse("-1 10 -4 20 -d /dev/a -d/dev/b create");
        assert_eq!(options.devices, ["/dev/a", "/dev/b"].map(PathBuf::from));
        assert_eq!((options.watchdog, options.msgwait), (Some(10), Some(20)));
        assert_eq!(options.command, ["create"]);
        let options = parse("message n1 reset -n n2 -d /dev/a");
        assert_eq!((options.command.len(), options.node.as_deref()), (3, Some("n2")));
        let options = parse("-vvWP -T -5 3 -t 5 -p /run/sbd.pid");
        assert_eq!((options.with_watchdog, options.with_cluster, options.keep_timeout), (1, 1, 1));
        for wrong in ["-4 soon create", "-4 -5 create", "-q", "-d"] {
            assert!(Options::try_parse_from(wrong.split(' ')).is_err(), "{wrong}");
        }
    }
}
