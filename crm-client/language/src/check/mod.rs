//! What is wrong with a configuration before it is committed: its shape ([`schema`]), what its
//! agents say ([`semantic`]), and what the cluster would refuse ([`cluster`]).

mod cluster;
mod meta;
mod schema;
mod semantic;
pub(crate) mod spelling;

pub use cluster::check as cluster;
pub use schema::check as schema;
pub use semantic::{Context, check as semantic, is_common, unique, unknown_properties};

use crate::message::Severity;

/// Whether the scheduler would read a duration differently. It reads only the first letters of a unit, so `5months` is
/// five minutes, and it drops a fraction, so `1.5m` is one minute.
pub(crate) fn is_misread_duration(duration: &str) -> bool {
    let fraction = duration.split_once('.').map_or("", |(_, fraction)| fraction);
    let has_fraction = fraction.trim_start_matches('0').starts_with(|c: char| c.is_ascii_digit());
    has_fraction || has_unknown_unit(duration)
}

fn has_unknown_unit(duration: &str) -> bool {
    const UNITS: &str = "us usec usecs microsecond microseconds ms msec msecs s sec secs second seconds \
                         m min mins minute minutes h hr hrs hour hours";
    let duration = duration.trim();
    let unit = duration.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.').trim_start();
    duration.starts_with(|c: char| c.is_ascii_digit())
        && !unit.is_empty()
        && !UNITS.split_whitespace().any(|known| known.eq_ignore_ascii_case(unit))
}

/// A part of an object, as its statement has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum About {
    /// A word, or part of one.
    Word(String),
    /// A parameter, meta attribute or property, by name.
    Attribute(String),
    /// An attribute of an operation. Operations are counted, since several may say the same.
    Operation {
        /// Which operation, from 0.
        at: usize,
        /// The attribute; `name` for the operation's own name.
        attribute: String,
    },
}

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How bad it is.
    pub severity: Severity,
    /// What it is, beginning with the name of the object.
    pub text: String,
    /// What of the object it is about, to find its place in a statement.
    pub about: Option<About>,
    /// What to do.
    pub help: Option<String>,
    /// It stops a commit that is not forced.
    pub blocks: bool,
    /// It is an error on a running cluster, although crmsh accepts it in a file. What the object had before, or has in
    /// an XML document, stays a warning.
    pub blocks_live: bool,
    /// A command that sets just this value only warns of it.
    pub is_tolerated_alone: bool,
    /// It is an error if the statement has it among an operation's own attributes, and not after `op_params`.
    pub needs_op_params: bool,
    /// The object that has it, if the check was not asked about just that one.
    pub object: Option<String>,
    /// The object refers to something that does not exist, which `about` names.
    pub is_dangling: bool,
}

impl Finding {
    /// An error.
    pub fn error(text: impl Into<String>) -> Finding {
        let text = text.into();
        Finding {
            severity: Severity::Error,
            text,
            about: None,
            help: None,
            blocks: true,
            blocks_live: false,
            is_tolerated_alone: false,
            needs_op_params: false,
            object: None,
            is_dangling: false,
        }
    }

    /// A warning.
    pub fn warning(text: impl Into<String>) -> Finding {
        Finding { severity: Severity::Warning, blocks: false, ..Finding::error(text) }
    }

    /// The same finding, stopping a commit that is not forced.
    #[must_use]
    pub fn blocking(mut self) -> Finding {
        self.blocks = true;
        self
    }

    /// Makes it an error if a running cluster refuses it.
    pub fn apply_live_rules(&mut self) {
        if self.blocks_live {
            self.severity = Severity::Error;
            self.blocks = true;
        }
    }

    /// The same finding, as one that [blocks on a running cluster](Finding::blocks_live).
    #[must_use]
    pub fn blocking_live(mut self) -> Finding {
        self.blocks_live = true;
        self
    }

    /// The same finding at an object.
    #[must_use]
    pub fn at(mut self, object: Option<&str>) -> Finding {
        self.object = object.map(str::to_string);
        self
    }

    /// The same finding about a name that nothing has.
    #[must_use]
    pub fn dangling(mut self, name: &str) -> Finding {
        self.is_dangling = true;
        self.about(name)
    }

    /// The same finding about a word of the statement.
    #[must_use]
    pub fn about(mut self, word: &str) -> Finding {
        self.about = Some(About::Word(word.to_string()));
        self
    }

    /// The same finding about a parameter, meta attribute or property.
    #[must_use]
    pub fn about_attribute(mut self, name: &str) -> Finding {
        self.about = Some(About::Attribute(name.to_string()));
        self
    }

    /// The same finding about an attribute of the operation that is the `at`-th of its resource.
    #[must_use]
    pub fn about_operation(mut self, at: usize, attribute: &str) -> Finding {
        self.about = Some(About::Operation { at, attribute: attribute.to_string() });
        self
    }

    /// The same finding with advice.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Finding {
        self.help = Some(help.into());
        self
    }
}
