//! How agents report [conditions](crm_scalar::condition): the built-in ones directly, and others with `crm condition`.

use std::io::Write as _;
use std::process::ExitCode;

use crm_scalar::condition::Condition;

const EXIT_USAGE: u8 = 64;

/// Passes conditions to the executor, which reads standard error.
pub(crate) fn report(conditions: &[Condition]) {
    let lines: String = conditions.iter().map(|condition| format!("{condition}\n")).collect();
    let _ = std::io::stderr().write_all(lines.as_bytes());
}

/// The program `crm condition`.
pub fn main(arguments: &[String]) -> ExitCode {
    match parse(arguments) {
        Ok(condition) => {
            report(&[condition]);
            ExitCode::SUCCESS
        }
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "crm condition: {error}; see 'crm help condition'");
            // Nobody reads the output of a monitor that succeeds.
            if std::env::var_os("OCF_RESOURCE_INSTANCE").is_some() {
                report(&[Condition::invalid(&error)]);
            }
            ExitCode::from(EXIT_USAGE)
        }
    }
}

fn parse(arguments: &[String]) -> Result<Condition, String> {
    let (mut positional, mut progress, mut advice) = (Vec::new(), "", "");
    let mut words = arguments.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let (name, attached) =
            word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
        let mut value =
            || attached.or_else(|| words.next()).ok_or_else(|| format!("{name} needs a value"));
        match name {
            "--progress" => progress = value()?,
            "--advice" => advice = value()?,
            _ => positional.push(word),
        }
    }
    let [severity, code, text] = positional[..] else {
        return Err("expected a severity, a code and a quoted text, and no options but --progress and --advice".into());
    };
    Condition::from_fields([severity, code, progress, text, advice])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_may_stand_anywhere_and_mistakes_are_refused() {
        let parse = |line: &str| parse(&Vec::from_iter(line.split(' ').map(String::from)));
        let expected = Condition::from_fields(["warning", "lag", "7", "a=b", "wait"]).unwrap();
        assert_eq!(parse("--progress=7 warning lag a=b --advice wait"), Ok(expected));
        for line in [
            "warning lag",
            "warning lag two words",
            "warning lag a --progress",
            "warning lag a --other",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
