//! What only the members' machines know: whether their fence devices work, and what their agents have logged.

use crm_api::topic::Topic;
use crm_client::fence_test::{self, Purpose, Verdict};
use crm_language::configuration::Configuration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Call, name};
use crate::error::{Error, Result};

/// How many of its last lines a log is cut to.
const LINES: usize = 200;

/// The test takes no options.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FenceTestRequest {}

#[derive(Serialize, JsonSchema)]
pub struct FenceTest {
    /// The output of `crm --json cluster fence-test`.
    nodes: Vec<Verdict>,
    warnings: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AgentOutputRequest {
    /// A member.
    node: String,
}

#[derive(Serialize, JsonSchema)]
pub struct AgentOutput {
    /// The last lines of `crm history agents`, oldest first.
    lines: Vec<String>,
}

pub fn fence_test(call: &Call, _: FenceTestRequest) -> Result<FenceTest> {
    let mut access = call.connect().access;
    let nodes: Vec<String> = access.state(None)?.members.into_iter().map(|it| it.name).collect();
    let test = fence_test::FenceTest::run(access.as_mut(), &nodes, Purpose::Report)?;
    let silent = (test.silent.iter())
        .map(|(node, why)| format!("{node} has not queried its devices: {why}"));
    let nameless = test.nameless.iter().map(|device| {
        format!("{device} does not name its nodes: it is asked for them when one has to be fenced")
    });
    let unused = (test.unused.iter())
        .map(|device| format!("{device} is in no fencing level, so it is neither used nor tested"));
    Ok(FenceTest { warnings: silent.chain(nameless).chain(unused).collect(), nodes: test.verdicts })
}

pub fn agent_output(call: &Call, request: AgentOutputRequest) -> Result<AgentOutput> {
    let (id, node) = (name(call.parameter("name"))?, request.node);
    let mut connection = call.connect();
    let cib = connection.cib()?.0;
    // The containers and connections of bundles have a history, but no configuration.
    let is_known = Configuration::new(&cib).find_resource(id).is_some()
        || !crm_client::resources::operations::recorded(&cib, Some(id), None).is_empty();
    if !is_known {
        return Err(Error::not_found(format!("there is no resource {id}")));
    }
    let answer =
        connection.access.query_nodes(&Topic::AgentLog(id.into()), &[name(&node)?.into()])?.pop();
    let answer = answer.ok_or_else(|| Error::invalid(format!("{node} has not answered")))?;
    let text = String::from_utf8_lossy(&answer.content);
    let mut lines: Vec<String> = text.trim().lines().map(str::to_string).collect();
    match answer.trouble.is_empty() {
        true => Ok(AgentOutput { lines: lines.split_off(lines.len().saturating_sub(LINES)) }),
        false => Err(Error::invalid(format!(
            "the log of {node} cannot be read: {}",
            format!("{} {text}", answer.trouble).trim()
        ))),
    }
}
