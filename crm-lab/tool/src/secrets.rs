//! Recognizes the secrets of a configuration by their names.

use crm_core::redact::is_secret_name;

/// These are too short to look for inside other words: `bypass` is no secret.
const WORDS: [&str; 7] = ["pass", "pw", "pwd", "token", "key", "credential", "credentials"];

fn names_secret(name: &str) -> bool {
    let mut words = name.split(|c: char| !c.is_ascii_alphabetic());
    is_secret_name(name) || words.any(|word| WORDS.iter().any(|it| it.eq_ignore_ascii_case(word)))
}

/// Whether a parameter is a secret, or contains one in an option, an assignment or a URL.
pub fn is_secret(name: &str, value: &str) -> bool {
    let has_secret = |word: &str| {
        let authority = word.split_once("://").and_then(|(_, rest)| rest.split('/').next());
        let user = authority.and_then(|authority| authority.rsplit_once('@'));
        let option = word.starts_with('-').then_some(word);
        let name = word.rsplit_once('=').map(|(name, _)| name).or(option);
        user.is_some_and(|(user, _)| user.contains(':')) || name.is_some_and(names_secret)
    };
    // The cluster itself reads the pcmk_ parameters, whose values name nodes.
    !name.starts_with("pcmk_") && (names_secret(name) || value.split_whitespace().any(has_secret))
}

#[cfg(test)]
mod tests {
    use super::is_secret;

    #[test]
    fn secrets_are_found_in_names_and_values() {
        for name in ["db_pass", "token", "API-KEY", "passwd"] {
            assert!(is_secret(name, "x"), "{name}");
        }
        for value in ["-v --password=x", "--token x", "https://u:x@h/", "https://h/?a=1&token=x"] {
            assert!(is_secret("options", value), "{value}");
        }
        for (name, value) in [("bypass", "1"), ("config", "/etc/passwd"), ("pcmk_host_map", "pw=1")]
        {
            assert!(!is_secret(name, value), "{name}");
        }
    }
}
