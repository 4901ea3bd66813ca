//! Command lines as they are recorded in the history: without secret values.

use crm_core::scalar::secret::{RULE, conceal, is_hidden, mentions_secret};

use crate::{MASK, quote_word};

/// Joins the words of a command line and masks secrets: those with a well-known name, and those that match `hidden`.
///
/// - `name=value` loses its value, also after a stray space.
/// - After a name that stands alone (`set passwd x`, `-p passwd -v x`), every later word is masked, and so are the
///   values of earlier options.
/// - An HTTP URL that stands alone is masked, because that of a webhook is a secret.
/// - A statement in one word is masked as a whole if it mentions a secret, and XML if it contains any value: an
///   element that is addressed by its id does not show its name.
pub fn without_secrets<'a>(words: impl IntoIterator<Item = &'a str>, hidden: &[String]) -> String {
    let own = Vec::from_iter(hidden.iter().filter(|it| *it != RULE).cloned());
    let mentions = |text: &str| {
        let names = text.split(|c: char| c.is_whitespace() || "\"'=<>/:.".contains(c));
        mentions_secret(text) || names.chain([text]).any(|name| is_hidden(&own, name))
    };
    let is_compound = |text: &str| text.contains(|c: char| c.is_whitespace() || "<=".contains(c));
    let holds_secret = |text: &str| {
        // The values in a location constraint are those of node attributes, which it names.
        let is_location = text.starts_with("<rsc_location") && !text.contains("nvpair");
        (is_compound(text) && mentions(text))
            || (text.contains('<') && text.contains("value") && !is_location)
    };
    let names_secret = |word: &&str| match assignment(word) {
        Some((name, value)) => name.starts_with('-') && !is_compound(value) && mentions(value),
        None => !is_compound(word) && mentions(word.trim_start_matches('-')),
    };
    let words: Vec<&str> = words.into_iter().collect();
    let name_at = words.iter().position(names_secret);
    let shown = |(at, word): (usize, &&str)| {
        let is_before_name = name_at.is_some_and(|name_at| at < name_at);
        let follows_option =
            at > 0 && words[at - 1].starts_with('-') && !words[at - 1].contains('=');
        if name_at.is_some_and(|name_at| at > name_at) || (is_before_name && follows_option) {
            return MASK.to_string();
        }
        let before = words[..at].last().and_then(|before| assignment(before));
        let is_detached = before.is_some_and(|(name, value)| value.is_empty() && mentions(name));
        if is_detached || is_webhook(word) {
            return MASK.to_string();
        }
        let is_option = word.starts_with('-');
        // `-vVALUE`
        let is_attached = is_option && !word.starts_with("--") && word.len() > 2;
        match assignment(word) {
            _ if is_attached && (is_before_name || name_at == Some(at)) => MASK.to_string(),
            Some((name, value))
                if mentions(name.trim_start_matches('-'))
                    || holds_secret(value)
                    || (is_before_name && is_option) =>
            {
                format!("{name}={MASK}")
            }
            None if holds_secret(word) => MASK.to_string(),
            _ => quote_word(&conceal(word, |_| false)),
        }
    };
    words.iter().enumerate().map(shown).collect::<Vec<_>>().join(" ")
}

fn is_webhook(word: &str) -> bool {
    word.split_once("://").is_some_and(|(scheme, _)| {
        ["http", "https"].iter().any(|it| it.eq_ignore_ascii_case(scheme))
    })
}

/// The parts of `name=value` or `--name=value`.
fn assignment(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| !name.contains(|c: char| c.is_whitespace() || c == '<'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked_wherever_they_stand() {
        for (line, kept) in [
            (
                "crm configure primitive f fence_x params user=a passwd=b op monitor",
                "crm configure primitive f fence_x params user=a passwd=****** op monitor",
            ),
            ("crm resource param web set passwd hush", "crm resource param web set passwd ******"),
            (
                "crm_resource -r web -p passwd -v hush",
                "crm_resource -r ****** -p passwd ****** ******",
            ),
            ("crm_resource -v hush -p passwd", "crm_resource -v ****** -p passwd"),
            (
                "crm_resource --parameter-value=hush --set-parameter=passwd",
                "crm_resource --parameter-value=****** --set-parameter=passwd",
            ),
            (
                "crm resource param a set url pg://u:hush@h/d",
                "crm resource param a set url pg://u:******@h/d",
            ),
            ("crm cluster notify add https://h/hush?a=b", "crm cluster notify add ******"),
            ("crm resource stop web", "crm resource stop web"),
            ("crm_attribute -n rack -v 4", "crm_attribute -n rack -v 4"),
        ] {
            assert_eq!(without_secrets(line.split(' '), &[]), kept);
        }
    }

    #[test]
    fn the_form_of_a_value_does_not_matter() {
        for value in
            ["hush", "two hush", "a<hush", "-hush", "--hush", "hush=b", "a=hush", "a\nhush"]
        {
            for line in [
                "crm resource secret db set key @",
                "crm resource param db set DB_Password @",
                "crm configure set db.pin @",
                "crm configure primitive db Dummy params client_secret=@",
                "crm_resource -r db -p passwd -v @",
                "crm_resource -r db -p passwd -v@",
                "crm_resource -v @ -ppasswd",
                "crm_resource -v@ -r db -p passwd",
                "crm_resource --parameter-value=@ -p passwd",
                "crm_resource --meta --parameter-value @ --set-parameter=passwd",
            ] {
                let words: Vec<String> = line.split(' ').map(|w| w.replace('@', value)).collect();
                let kept = without_secrets(words.iter().map(String::as_str), &["pin".into()]);
                assert!(!kept.contains("hush"), "{words:?}: {kept}");
            }
        }
    }

    #[test]
    fn what_is_one_word_goes_as_one() {
        for xml in
            ["<nvpair id=\"i\" name=\"passwd\" value=\"hush\"/>", "<nvpair id='i' value='hush'/>"]
        {
            assert_eq!(
                without_secrets(["cibadmin", "-M", "-X", xml], &[]),
                "cibadmin -M -X ******"
            );
        }
        let ban = |name| {
            without_secrets(
                [&*format!("<rsc_location><expression attribute='{name}' value='n1'/>")],
                &[],
            )
        };
        assert!(ban("#uname").contains("n1") && ban("password") == MASK);
        let text = without_secrets(["configure", "primitive a b params x=1"], &[]);
        assert_eq!(text, "configure \"primitive a b params x=1\"");
        let own = ["fa*".to_string()];
        assert_eq!(without_secrets(["o=a passwd=hush"], &[]), "o=******");
        assert_eq!(without_secrets(["o=--password=hush"], &[]), "o=******");
        assert_eq!(
            without_secrets(["set", "fake=hush", "b=c d"], &own),
            "set fake=****** \"b=c d\""
        );
    }
}
