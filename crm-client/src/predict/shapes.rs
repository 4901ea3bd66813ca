//! The JSON of the scheduler's explanations, for the schemas of the API. `crm-core` has no schemas of its own.

#![expect(dead_code, reason = "only the schemas of these types are used")]

use schemars::JsonSchema;

use crate::problems::Problem;

/// One link in a chain of causes.
#[derive(JsonSchema)]
pub struct Reason {
    text: String,
}

#[derive(JsonSchema)]
struct Contribution {
    score: String,
    replaces: bool,
    sum: String,
    source: Reason,
}

#[derive(JsonSchema)]
struct Score {
    node: String,
    score: String,
    unavailable: Option<String>,
    contributions: Vec<Contribution>,
}

#[derive(JsonSchema)]
struct Obstacle {
    node: String,
    because: Vec<Reason>,
    remedy: Option<String>,
}

#[derive(JsonSchema)]
struct Promotion {
    node: Option<String>,
    score: String,
}

#[derive(JsonSchema)]
struct Wait {
    kind: String,
    nodes: Vec<String>,
    text: String,
    until: String,
    left_ms: Option<u64>,
}

/// The output of `crm --json resource why`.
#[derive(JsonSchema)]
pub struct ResourceReport {
    resource: String,
    /// What it is called in a sentence.
    label: String,
    role: String,
    next_role: String,
    active: Vec<String>,
    assigned: Option<String>,
    verdict: String,
    because: Vec<Reason>,
    held: Vec<Reason>,
    remedy: Option<String>,
    obstacles: Vec<Obstacle>,
    scores: Vec<Score>,
    promotion: Option<Promotion>,
    /// The problems of the resource that come before its placement.
    #[schemars(skip_serializing_if = "Vec::is_empty")]
    problems: Vec<Problem>,
    /// What the cluster is waiting for before it can act on the resource.
    #[schemars(skip_serializing_if = "Vec::is_empty")]
    waits: Vec<Wait>,
    #[schemars(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    parts: Vec<ResourceReport>,
}
