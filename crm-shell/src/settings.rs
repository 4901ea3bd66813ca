//! What the command line and the user's settings ask for.

use std::collections::BTreeMap;

use crm_language::draft::Checks;

/// What the command line and the user's settings ask for.
#[derive(Clone, Debug)]
pub struct Options {
    /// Commit in spite of failed checks; delete what runs.
    pub force: bool,
    /// The answer to all questions, if one was given.
    pub answer: Option<bool>,
    /// Wait for the cluster after each change.
    pub wait: bool,
    /// Say each command and how long it took.
    pub debug: bool,
    /// How careful checks are.
    pub checks: Checks,
    /// Why, for the record of commits.
    pub reason: String,
    /// Everything else that was set, by name.
    pub settings: BTreeMap<String, String>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            force: false,
            answer: None,
            wait: false,
            debug: false,
            checks: Checks::Strict,
            reason: String::new(),
            settings: BTreeMap::new(),
        }
    }
}

impl Options {
    /// A setting as it is now: what was chosen, else what the environment says, else the default.
    pub fn value(&self, name: &str) -> String {
        let yes_no = |yes: bool| if yes { "yes" } else { "no" }.to_string();
        match name {
            // The command line has its say in these, too.
            "force" => return yes_no(self.force),
            "wait" => return yes_no(self.wait),
            "debug" => return yes_no(self.debug),
            _ => {}
        }
        if let Some(chosen) = self.settings.get(name) {
            return chosen.clone();
        }
        let variable = |name: &str| std::env::var(name).ok().filter(|v| !v.trim().is_empty());
        match name {
            "editor" => {
                variable("EDITOR").or_else(|| variable("VISUAL")).unwrap_or_else(|| "vi".into())
            }
            "pager" => variable("PAGER").unwrap_or_else(|| "less -R".into()),
            // A CIB file is listed exactly as crmsh lists it; the wider default applies to a cluster.
            "obscure_pattern" if variable("CIB_file").is_some() => "passw*".into(),
            _ => SETTINGS.iter().find(|s| s.0 == name).map_or("", |s| s.2).into(),
        }
    }

    /// A setting that is yes or no.
    pub fn is_set(&self, name: &str) -> bool {
        crm_language::vocabulary::boolean(&self.value(name)) == Some(true)
    }

    /// The patterns of parameters whose values are not shown.
    pub fn hidden(&self) -> Vec<String> {
        let pattern = self.value("obscure_pattern");
        pattern.split([' ', '|']).filter(|p| !p.is_empty()).map(str::to_string).collect()
    }
}

/// What a setting may be.
#[derive(Clone, Copy)]
pub(crate) enum Form {
    YesNo,
    OneOf(&'static [&'static str]),
    Colours,
    Text,
}

/// How colours can be; `uppercase` has keywords of the configuration in capitals instead.
pub const COLOURS: &[&str] = &["plain", "color", "color-always", "uppercase"];

/// Who uses the shell, from the most careful on.
pub(crate) const SKILLS: &[&str] = &["operator", "administrator", "expert"];

/// Every setting: its name, what it may be, and what it is when nobody says.
pub(crate) const SETTINGS: &[(&str, Form, &str)] = &[
    ("add_quotes", Form::YesNo, "yes"),
    ("check_frequency", Form::OneOf(&["always", "on-verify", "never"]), "always"),
    ("check_mode", Form::OneOf(&["strict", "relaxed"]), "strict"),
    ("colorscheme", Form::Colours, "yellow,normal,cyan,red,green,magenta"),
    ("debug", Form::YesNo, "no"),
    ("editor", Form::Text, ""),
    ("force", Form::YesNo, "no"),
    ("has_fa_advised_op", Form::YesNo, "no"),
    ("has_ra_advised_op", Form::YesNo, "no"),
    ("manage_children", Form::OneOf(&["ask", "always", "never"]), "ask"),
    ("obscure_pattern", Form::Text, crm_core::redact::RULE),
    ("output", Form::OneOf(COLOURS), "color"),
    ("pager", Form::Text, ""),
    ("script_dir", Form::Text, ""),
    ("skill_level", Form::OneOf(SKILLS), "expert"),
    ("sort_elements", Form::YesNo, "yes"),
    ("status_format", Form::OneOf(&["overview", "crmsh"]), "overview"),
    ("wait", Form::YesNo, "no"),
];

/// The names of all settings.
pub fn names() -> impl Iterator<Item = &'static str> {
    SETTINGS.iter().map(|s| s.0)
}
