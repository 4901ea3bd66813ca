//! Commands by the names that Pacemaker's users and scripts know.

pub mod console;

mod health;
pub mod mon;
mod older_api;
pub mod options;
pub mod output;
pub mod simulate;
pub mod tools;

use crm_core::cib::Element;
use crm_core::scheduler::model::Release;

/// The notice about a document that nobody checks (O-31).
const NOT_VALIDATED: &str = "Schema validation of configuration is disabled (enabling is \
     encouraged and prevents common misconfigurations)";

/// The same, as newer releases say it (N-70).
const NOT_VALIDATED_ANY_MORE: &str = "Schema validation of configuration is disabled (support for \
     validate-with set to \"none\" is deprecated and will be removed in a future release)";

/// The notice about a document that nobody checks.
fn not_validated(release: Release) -> &'static str {
    if release.calls_validation_deprecated() { NOT_VALIDATED_ANY_MORE } else { NOT_VALIDATED }
}

/// Whether a document says that nobody has to check it.
fn is_unchecked(cib: &Element) -> bool {
    matches!(cib.attr("validate-with"), None | Some("none"))
}

/// What `--version` prints. Scripts compare the first line with the releases they know; the second names this program.
pub const VERSION: &str = concat!(
    "Pacemaker 2.1.5\ncrm ",
    env!("CARGO_PKG_VERSION"),
    " (an independent implementation of this command)\n"
);
