//! Puts a node in standby, unless a step of the move is blocked.
//!
//! `cargo run -p crm-client --example drain -- NODE`; with `CIB_file` it works on a file.

use std::io::Write as _;

use crm_client::{Action, Client, Terms, WAIT, access};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = std::env::args().nth(1).ok_or("usage: drain NODE")?;
    let mut out = std::io::stdout();
    let mut access = access::open();
    let mut client = Client::new(access.as_mut());
    let action = Action::Standby { nodes: vec![node], until_reboot: false };

    let cib = client.cib()?;
    let mut terms = Terms { expected: Some(client.revision(&cib)?), ..Terms::default() };
    terms.note.reason = "planned maintenance".into();
    let outlook = client.preview(&cib, &action)?.outlook;
    for effect in &outlook.effects {
        writeln!(out, "{} {} {}", effect.action, effect.subject, effect.place)?;
    }
    if let Some(blocked) = outlook.effects.iter().find(|effect| effect.blocked) {
        return Err(format!("cannot {} {} now", blocked.action, blocked.subject).into());
    }

    client.apply(&action, terms)?;
    client.wait(WAIT)?;
    for message in client.take_messages() {
        writeln!(out, "{}", message.render(false))?;
    }
    for problem in client.overview()?.troubles {
        writeln!(out, "problem: {}", problem.text)?;
    }
    Ok(())
}
