//! heartbeat: `ha.cf` and `authkeys`, with `haresources` (version 1) or a CIB (version 2).

use crate::account::{Account, At, Fate};
use crate::{Format, Import, Input, Machine, Options, Refusal, ldirectord};

mod cib;
mod constraints;
mod ha_cf;
mod haresources;
#[cfg(test)]
mod tests;

use ha_cf::HaCf;

/// A statement: its words, each with its line.
type Words<'a> = Vec<(&'a str, At)>;

/// The statements of a file, without comments. A backslash continues a line.
fn statements<'a>(file: &str, text: &'a str) -> Vec<Words<'a>> {
    let (mut all, mut open) = (Vec::new(), Vec::new());
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.split('#').next().unwrap_or_default().trim_end();
        let continued = line.strip_suffix('\\');
        open.extend(
            continued.unwrap_or(line).split_whitespace().map(|word| (word, At::new(file, number))),
        );
        if continued.is_none() {
            all.push(std::mem::take(&mut open));
        }
    }
    all.push(open);
    all.retain(|words| !words.is_empty());
    all
}

/// Which of heartbeat's text files this is.
pub fn recognize(text: &str) -> Option<Format> {
    let all = statements("", text);
    let is_key = |words: &Words<'_>| words[0].0 == "auth" || words[0].0.parse::<u32>().is_ok();
    let is_resource = |word: &str| {
        word.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
            || word.contains(['/', ':'])
    };
    let is_group = |words: &Words<'_>| {
        crate::cluster::is_host_name(words[0].0) && words.iter().all(|(word, _)| is_resource(word))
    };
    if all.iter().any(|words| ha_cf::is_directive(words[0].0)) {
        Some(Format::HaCf)
    } else if all.first().is_some_and(is_key) {
        Some(Format::Authkeys)
    } else {
        all.iter().any(|words| words.len() > 1 && is_group(words)).then_some(Format::Haresources)
    }
}

fn authkeys(input: &Input, account: &mut Account) -> Result<(), Refusal> {
    let all = statements(&input.name, input.text.as_str());
    let word =
        |words: &Words<'_>, at: usize| words.get(at).map_or("", |(word, _)| *word).to_owned();
    let Some(selection) = all.iter().find(|words| words[0].0 == "auth") else {
        return Err(At::new(&input.name, 1)
            .refuse("there is no \"auth\" line, so heartbeat does not start"));
    };
    if !all.iter().any(|words| words[0].0 == word(selection, 1)) {
        return Err(selection[0].1.refuse("this key is not defined, so heartbeat does not start"));
    }
    for words in &all {
        if words[0].0 != "auth"
            && !["crc", "md5", "sha1"].contains(&&*word(words, 1).to_lowercase())
        {
            return Err(words[0].1.refuse("the method must be crc, md5 or sha1"));
        }
        account.no_effect(&words[0].1, "all traffic is encrypted with the cluster's own key");
    }
    Ok(())
}

/// Accounts for another host's copy of a file, of which only the first is translated.
fn compare(first: &Input, copy: &Input, account: &mut Account) {
    let plain =
        |words: &Words<'_>| words.iter().map(|(word, _)| *word).collect::<Vec<_>>().join(" ");
    let known: Vec<_> = statements("", first.text.as_str()).iter().map(plain).collect();
    for words in statements(&copy.name, copy.text.as_str()) {
        let is_known = known.contains(&plain(&words));
        for (_, at) in &words {
            match is_known {
                true => account.translated(at, format!("as in {}", first.name)),
                false => account.record_default(
                    at,
                    Fate::Changed,
                    &format!("{} counts instead", first.name),
                ),
            }
        }
        if !is_known && words[0].0 != "ucast" {
            let text = format!(
                "this differs from {}; the hosts must agree, or both may start a group, or neither",
                first.name
            );
            account.mistake(&words[0].1, text);
        }
    }
}

pub fn translate(
    files: &[(Format, &Input)],
    options: &Options,
    machine: &dyn Machine,
    import: &mut Import,
) -> Result<(), Refusal> {
    let of =
        |wanted| files.iter().filter(move |(format, _)| *format == wanted).map(|(_, input)| *input);
    let start = At::new(files.first().map_or("", |(_, input)| &input.name), 1);
    of(Format::Authkeys).try_for_each(|input| authkeys(input, &mut import.account))?;
    let ha_cf =
        of(Format::HaCf).next().map(|input| HaCf::read(input, machine, import)).transpose()?;
    for format in [Format::HaCf, Format::Haresources] {
        let mut copies = of(format);
        let Some(first) = copies.next() else { continue };
        for copy in copies {
            if format == Format::HaCf {
                ha_cf::note_unicast(copy, &mut import.account);
            }
            compare(first, copy, &mut import.account);
        }
    }
    if let Some(second) = of(Format::Cib).nth(1) {
        return Err(At::new(&second.name, 1).refuse("all nodes have the same CIB; give only one"));
    }
    match (of(Format::Cib).next(), of(Format::Haresources).next(), &ha_cf) {
        (Some(input), ..) => {
            for unread in of(Format::Haresources)
                .flat_map(|it| statements(&it.name, it.text.as_str()))
                .flatten()
            {
                import.account.record(
                    &unread.1,
                    Fate::Ignored,
                    "with a CIB, heartbeat does not read haresources",
                );
            }
            cib::translate(input, import)?;
        }
        (None, _, Some(HaCf { uses_cib: Some(at), .. })) => {
            return Err(at.refuse(
                "the resources are in /var/lib/heartbeat/crm/cib.xml; import that file too",
            ));
        }
        (None, Some(input), Some(ha_cf)) => {
            haresources::translate(input, ha_cf, options, machine, import)?
        }
        (None, None, _) => {
            return Err(
                start.refuse("the resources are missing; import haresources or the CIB too")
            );
        }
        (None, Some(_), None) => {
            return Err(start.refuse("the nodes are missing; import ha.cf too"));
        }
    }
    if let Some(ha_cf) = &ha_cf {
        ha_cf.add_daemons(import);
    }
    let deadtime = ha_cf.as_ref().map_or(ha_cf::DEADTIME, |it| it.deadtime);
    let advice = import.cluster.keep_failure_timeout(deadtime);
    import.advice.push(advice);
    for input in of(Format::Ldirectord) {
        let directors = import.config.primitives().filter(|it| it.agent.ends_with(":ldirectord"));
        let id = directors.map(|it| it.id.clone()).next();
        let id = id.ok_or_else(|| {
            At::new(&input.name, 1)
                .refuse("no resource starts ldirectord; import this file by itself")
        })?;
        ldirectord::check(input, &id, &mut import.account)?;
    }
    Ok(())
}
