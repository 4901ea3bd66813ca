//! Tests with real daemons or namespaces. They run concurrently, each in its own lab: see [`runner`].

mod access;
mod addresses;
mod advice;
mod announcements;
mod checks;
mod conditions;
mod copies;
mod day_two;
mod devices;
mod fencing;
mod guide;
mod histories;
mod key_change;
mod lab;
mod lab_tool;
mod members;
mod mtu;
mod older_systems;
mod real_agents;
mod ring;
mod runner;
mod schedule;
mod service_state;
mod services;
mod shell_commands;
mod shell_live;
mod stage;
mod substitutes;
mod upgrade;
mod witness;

use std::process::ExitCode;

use crm_lab::{STAGE, run_stage};

use runner::Suite;

/// The executable under test.
const CRM: &str = env!("CARGO_BIN_EXE_crm");

const SUITES: &[Suite] = &[
    ("access", access::cases),
    ("addresses", addresses::cases),
    ("advice", advice::cases),
    ("announcements", announcements::cases),
    ("copies", copies::cases),
    ("day_two", day_two::cases),
    ("devices", devices::cases),
    ("fencing", fencing::cases),
    ("guide", guide::cases),
    ("histories", histories::cases),
    ("key_change", key_change::cases),
    ("lab", lab::cases),
    ("lab_tool", lab_tool::cases),
    ("members", members::cases),
    ("mtu", mtu::cases),
    ("older_systems", older_systems::cases),
    ("real_agents", real_agents::cases),
    ("ring", ring::cases),
    ("services", services::cases),
    ("shell_commands", shell_commands::cases),
    ("shell_live", shell_live::cases),
    ("substitutes", substitutes::cases),
    ("checks", checks::cases),
    ("conditions", conditions::cases),
    ("service_state", service_state::cases),
    ("upgrade", upgrade::cases),
    ("witness", witness::cases),
];

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    match &words[..] {
        [first, rest @ ..] if first == STAGE => run_stage(rest),
        [first, port] if first == devices::RELAY => devices::relay(port),
        [first, name] if first == runner::CASE => runner::child(|| runner::play(SUITES, name)),
        [first, rows @ ..] if first == real_agents::PLAY_ROWS => {
            runner::child(|| real_agents::play_rows(rows))
        }
        _ => runner::main(SUITES),
    }
}
