//! What a report has of the other members. The ring carries it, so its size is bounded for the cluster as a whole.

use crm_api::history_query::{Events, Input, Logs, PIECE, Part};
use crm_api::proto::Event;
use serde::de::DeserializeOwned;

use super::writer::Writer;
use super::{Collector, MAX_INPUTS};
use crate::access::AccessError;
use crate::error::Result;
use crate::history::members;
use crate::history::report::{EVENTS, without_key};

/// The bytes of events of all other members together.
const MAX_EVENT_BYTES: usize = 64 << 20;
/// The same for their transition inputs.
const MAX_INPUT_BYTES: u64 = 64 << 20;
/// The most units whose journals are asked for.
const MAX_UNITS: usize = 100;

impl Collector<'_> {
    /// Collects from these members. Returns those that could not be reached, with the reasons.
    pub(super) fn members(
        &mut self,
        root: &Writer,
        nodes: &[String],
    ) -> Result<Vec<(String, String)>> {
        let pieces = (MAX_EVENT_BYTES / PIECE / nodes.len().max(1)).max(1);
        let (mut unreached, mut inputs) = (Vec::new(), Vec::new());
        for node in nodes {
            match self.events_of(node, pieces) {
                Ok(events) => {
                    let writer = root.of_node(node)?;
                    writer.write_events(EVENTS, events)?;
                    match self.ask::<Vec<Input>>(node, Part::Inputs(self.period())) {
                        Ok(kept) => {
                            inputs.extend(kept.into_iter().map(|input| (node.as_str(), input)))
                        }
                        Err(e) => self.remarks.push(format!("no transition inputs of {node}: {e}")),
                    }
                    self.logs_of(&writer, node)?;
                }
                Err(error) => unreached.push((node.clone(), error.to_string())),
            }
        }
        self.inputs(root, inputs)?;
        Ok(unreached)
    }

    fn ask<T: DeserializeOwned>(
        &mut self,
        node: &str,
        part: Part,
    ) -> std::result::Result<T, AccessError> {
        members::ask(self.access, node, &part)
    }

    fn events_of(
        &mut self,
        node: &str,
        most: usize,
    ) -> std::result::Result<Vec<Event>, AccessError> {
        let mut pieces: Vec<Vec<Event>> = Vec::new();
        loop {
            let before = pieces.last().and_then(|piece| piece.first()).map(|event| event.seq);
            let Events { events, left_out } =
                self.ask(node, Part::Events { period: self.period(), before })?;
            let is_last = events.is_empty() || left_out == 0 || pieces.len() + 1 >= most;
            pieces.push(events);
            if is_last {
                let remark = || format!("the oldest {left_out} events of {node}; use -f and -t");
                self.remarks.extend((left_out > 0).then(remark));
                return Ok(pieces.into_iter().rev().flatten().collect());
            }
        }
    }

    /// The newest of these inputs.
    fn inputs(&mut self, root: &Writer, mut inputs: Vec<(&str, Input)>) -> Result<()> {
        inputs.sort_by_key(|(_, input)| std::cmp::Reverse(input.time_ms));
        let (mut bytes, mut failed) = (0, Vec::new());
        for (count, (node, input)) in inputs.iter().enumerate() {
            if count >= MAX_INPUTS || bytes >= MAX_INPUT_BYTES {
                let total = inputs.len();
                self.remarks.push(format!(
                    "transition inputs of other nodes but the newest {count} of {total}"
                ));
                break;
            } else if failed.contains(node) {
                continue;
            }
            bytes = bytes.saturating_add(input.bytes);
            match members::input(self.access, node, &input.name) {
                Ok(cib) => root.of_node(node)?.write_input(&input.name, input.time_ms, &cib)?,
                Err(e @ AccessError::Malformed { .. }) => self.remarks.push(format!("{node}: {e}")),
                // Each further request could wait for its timeout.
                Err(e) => {
                    self.remarks
                        .push(format!("{} of {node} and its older inputs: {e}", input.name));
                    failed.push(*node);
                }
            }
        }
        Ok(())
    }

    /// The logs, the versions and cluster.conf of a member, through its daemon.
    pub(super) fn logs_of(&mut self, writer: &Writer, node: &str) -> Result<()> {
        let units: Vec<String> = self.units.iter().take(MAX_UNITS).cloned().collect();
        if self.units.len() > units.len() {
            self.remarks
                .push(format!("journals of {node} but those of the first {MAX_UNITS} units"));
        }
        let logs: Logs = match self.ask(node, Part::Logs { period: self.period(), units }) {
            Ok(logs) => logs,
            Err(e) => {
                self.remarks.push(format!("no log and no cluster.conf of {node}: {e}"));
                return Ok(());
            }
        };
        writer.write("versions.txt", &logs.versions)?;
        match logs.daemon {
            Ok(text) => writer.write("log.txt", &text)?,
            Err(why) => self.remarks.push(format!("no log of {node}: {why}")),
        }
        for (unit, text) in &logs.units {
            writer.write_journal(unit, text)?;
        }
        match members::cluster_conf(self.access, node) {
            Ok(text) => {
                writer.write("cluster.conf", &without_key(&String::from_utf8_lossy(&text)))?
            }
            Err(e) => self.remarks.push(format!("no cluster.conf of {node}: {e}")),
        }
        Ok(())
    }
}
