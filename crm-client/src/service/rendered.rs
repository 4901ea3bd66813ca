//! The JSON form of the steps of a risk or a problem.

use crm_core::scalar::step::{self, Step};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

/// A list of steps in JSON, each with its rendered text.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Rendered {
    /// What to do: the steps in one line.
    help: String,
    /// What to do, beginning with the next step.
    steps: Vec<RenderedStep>,
}

/// A command, or work that has none.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ProblemStep")]
struct RenderedStep {
    #[serde(flatten)]
    step: Step,
    /// The step in words, with its precondition and its warning.
    text: String,
}

/// Serializes a flattened field as [`Rendered`].
pub(crate) fn serialize<S: Serializer>(steps: &[Step], serializer: S) -> Result<S::Ok, S::Error> {
    let render = |step: &Step| RenderedStep { step: step.clone(), text: step.to_string() };
    let rendered = Rendered { help: step::help(steps), steps: steps.iter().map(render).collect() };
    rendered.serialize(serializer)
}
