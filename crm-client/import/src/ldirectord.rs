//! ldirectord.cf, which the director reads as it is.

use crm_lvs::config::names::Names;
use crm_lvs::config::{Note, Place, read_ldirectord};

use crate::account::{Account, At, Concern, Fate};
use crate::config::Primitive;
use crate::{Import, Input, Machine, Options, Refusal};

/// Options without effect in the director that an operator would miss.
const MISSED: &[&str] = &["callback", "emailalert", "execute", "monitorfile"];

/// Where a note of the director's reader belongs.
pub fn place(note: &Note, file: &str) -> At {
    let file = note.file.as_ref().map_or(file.into(), |path| path.to_string_lossy());
    At::new(&file, if let Place::Line(line) = note.place { line } else { 1 })
}

/// Checks a file, and accounts for its lines as read by the resource `id`.
pub fn check(input: &Input, id: &str, account: &mut Account) -> Result<(), Refusal> {
    let read = read_ldirectord(&input.text, &Names::of_this_host());
    let (_, notes) = read.map_err(|note| place(&note, &input.name).refuse(note.text))?;
    let lines: Vec<&str> = input.text.as_str().lines().collect();
    for note in notes {
        let at = place(&note, &input.name);
        let line = lines.get(at.line.saturating_sub(1)).copied().unwrap_or_default();
        match line.split_once('=').filter(|(key, _)| MISSED.contains(&key.trim())) {
            Some(_) => account.matters(&at, Concern::Behaviour, note.text),
            None => account.changed(&at, note.text),
        }
    }
    for (number, line) in (1..).zip(input.text.as_str().lines()) {
        if !line.trim().is_empty() && !line.trim_start().starts_with('#') {
            let detail = format!("{id} reads it from this file");
            account.record_default(&At::new(&input.name, number), Fate::Translated, &detail);
        }
    }
    Ok(())
}

/// A director needed no other host, so no node waits for one.
pub fn serve_alone(import: &mut Import) {
    import.cluster.starts_alone = true;
    import.config.properties.set("stonith-enabled", false);
    import.config.properties.set("no-quorum-policy", "ignore");
}

pub fn translate(
    inputs: &[Input],
    _: &Options,
    machine: &dyn Machine,
    import: &mut Import,
) -> Result<(), Refusal> {
    for input in inputs {
        let mut director =
            Primitive::new(&import.config.claim("director"), "ocf:crm:ipvs").monitored("10s");
        director.params.set("configfile", machine.absolute(&input.name));
        director.meta.set("failure-timeout", "60s");
        check(input, &director.id, &mut import.account)?;
        import.config.add_clone(director, &[]);
    }
    serve_alone(import);
    import.advice.push(
        "The director runs on every node and reads this file, so keep it on all of them. ldirectord manages no \
         addresses: add each as an ocf:crm:IPaddr2 resource, or import this file together with the heartbeat files \
         that start ldirectord."
            .into(),
    );
    Ok(())
}
