//! The options that a server gets from its configuration files and from `additional_parameters`.

/// The words of a command line. Later ones override earlier ones.
pub struct Options(pub String);

impl Options {
    /// The value of an option, named with hyphens. It is empty if the option has none, and `0` if it is negated.
    pub fn value(&self, wanted: &str) -> Option<&str> {
        self.0.split_whitespace().rev().find_map(|word| {
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            let name = name.strip_prefix("--")?.replace('_', "-");
            match name.strip_prefix("loose-").unwrap_or(&name).strip_suffix(wanted)? {
                "" | "enable-" => Some(value),
                "skip-" | "disable-" => Some("0"),
                _ => None,
            }
        })
    }

    /// Whether a switch is set that is off by default.
    pub fn is_on(&self, name: &str) -> bool {
        let is_true = |value: &str| ["", "1", "on", "true"].contains(&&*value.to_ascii_lowercase());
        self.value(name).is_some_and(is_true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_spelling_counts() {
        let is_on = |text: &str| Options(text.into()).is_on("a-b");
        assert!(is_on("--a_b") && is_on("--a-b=0 --loose_a_b=ON") && is_on("--a-b=1 --x-a-b=0"));
        assert!(!is_on("") && !is_on("--a-b --skip-a-b") && !is_on("--a-b=OFF") && !is_on("a-b"));
    }
}
