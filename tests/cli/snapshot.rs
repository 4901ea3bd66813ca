//! A snapshot of a public interface, which may grow and must not shrink.
//!
//! Each line of the file is `KEY: ITEM ITEM ...`. `CRM_UPDATE_SURFACE=1` adds what is new; do that for each release.
//! Nothing is ever removed automatically.

use std::collections::{BTreeMap, BTreeSet};

/// Items by key.
#[derive(Debug, Default)]
pub struct Surface(BTreeMap<String, BTreeSet<String>>);

impl Surface {
    pub fn add(&mut self, key: &str, item: &str) {
        self.0.entry(key.to_string()).or_default().insert(item.replace(' ', "_"));
    }

    /// Adds every option that a help text names.
    pub fn add_options(&mut self, key: &str, help: &str) {
        let words = help.split(|c: char| !c.is_ascii_alphanumeric() && !"-_$?".contains(c));
        let is_option = |word: &&str| match word.strip_prefix("--") {
            Some(name) => name.starts_with(|c: char| c.is_ascii_alphabetic()),
            None => word.len() == 2 && word.starts_with('-'),
        };
        words.filter(is_option).for_each(|option| self.add(key, option));
    }

    fn parse(text: &str) -> Surface {
        let mut surface = Surface::default();
        for (key, items) in text.lines().filter_map(|line| line.split_once(": ")) {
            items.split(' ').for_each(|item| surface.add(key, item));
        }
        surface
    }

    /// What `released` has and this does not.
    fn missing(&self, released: &Surface) -> Vec<String> {
        // A JSON field that was null has no type in the snapshot, and may have any.
        let has = |key: &str, item: &str| {
            let mut all = self.0.get(key).into_iter().flatten();
            all.any(|own| own == item || own.split_once('=').is_some_and(|(name, _)| name == item))
        };
        let all =
            released.0.iter().flat_map(|(key, items)| items.iter().map(move |item| (key, item)));
        all.filter(|(key, item)| !has(key, item))
            .map(|(key, item)| format!("{key}: {item}"))
            .collect()
    }

    /// Fails if something in the file is missing here.
    pub fn check(&self, path: &str) {
        let released = Surface::parse(&std::fs::read_to_string(path).unwrap());
        let missing = self.missing(&released);
        assert!(missing.is_empty(), "released, and missing now:\n{}", missing.join("\n"));
        if std::env::var_os("CRM_UPDATE_SURFACE").is_some() {
            let line = |(key, items): (&String, &BTreeSet<String>)| {
                format!(
                    "{key}: {}\n",
                    items.iter().map(String::as_str).collect::<Vec<_>>().join(" ")
                )
            };
            std::fs::write(path, self.0.iter().map(line).collect::<String>()).unwrap();
        } else {
            assert!(!released.0.is_empty(), "{path} is empty");
        }
    }
}

#[test]
fn a_removal_is_noticed_and_an_addition_is_not() {
    let released = Surface::parse("option a: -x --long\nmetric b: gauge\n");
    let grown = Surface::parse("option a: -x -y --long\nmetric b: gauge\nmetric c: gauge\n");
    assert_eq!(grown.missing(&released), [""; 0]);
    assert_eq!(released.missing(&grown), ["metric c: gauge", "option a: -y"]);
}
