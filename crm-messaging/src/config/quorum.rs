//! The section `quorum`, with the combinations that votequorum(5) names.

use std::time::Duration;

use super::reader::Reader;
use super::syntax::{Section, Setting};
use super::{Diagnostic, NodeConf};
use crate::group::NodeId;
use crate::quorum::{QuorumConfig, QuorumOptions, TieBreaker};

const WINDOW_MS: u32 = 10_000;

impl Reader {
    pub(super) fn quorum(
        &mut self,
        root: &Section,
        nodes: &[NodeConf],
    ) -> (QuorumConfig, QuorumOptions) {
        // The sections are one: a later setting overrides an earlier one.
        let mut all = Section::default();
        root.named("quorum").for_each(|section| all.settings.extend(section.settings.clone()));
        let sum: u32 = nodes.iter().map(|node| node.votes).sum();
        let mut two_node = self.flag(&all, "two_node", false);
        if two_node && nodes.len() > 2 {
            two_node = false;
            let message = format!("`two_node` is ignored: {} nodes are listed", nodes.len());
            // No warning: `cluster init` writes it, and it applies again when the cluster shrinks.
            let setting = all.setting("two_node");
            self.remarks.extend(setting.map(|s| Diagnostic::note(s.key_span.clone(), message)));
        }
        let wait_for_all = self.flag(&all, "wait_for_all", two_node);
        let mut options = self.options(&all, nodes, sum);
        if two_node && options.tie_breaker.is_some() {
            two_node = false;
            let message = "`two_node` is ignored: with `auto_tie_breaker` one node of the two \
                           decides, and no race for fencing";
            self.doubt(&all, "two_node", message.to_owned());
        }
        if two_node && options.last_man_standing.take().is_some() {
            let message = "`last_man_standing` changes nothing: with `two_node` one node is enough";
            self.doubt(&all, "last_man_standing", message.to_owned());
        }
        let expected = self.number(&all, "expected_votes", 1..=100_000);
        if expected.is_some_and(|votes| votes < sum) && options.downscale_to.is_none() {
            let message = format!("`expected_votes` is ignored: the node list has {sum} votes");
            self.doubt(&all, "expected_votes", message);
        }
        let expected_votes = expected.unwrap_or(sum).max(sum);
        (QuorumConfig { expected_votes, two_node, wait_for_all }, options)
    }

    /// The options that change who counts. A wrong value is reported, but does not keep the cluster from starting.
    fn options(&mut self, all: &Section, nodes: &[NodeConf], sum: u32) -> QuorumOptions {
        let before = self.errors.len();
        let breaks_ties = self.flag(all, "auto_tie_breaker", false);
        let rule = all.setting("auto_tie_breaker_node").map(|s| self.tie_breaker(s, nodes));
        if rule.is_some() && !breaks_ties {
            let message = "`auto_tie_breaker_node` has no effect without `auto_tie_breaker: 1`";
            self.doubt(all, "auto_tie_breaker_node", message.to_owned());
        }
        let stands = self.flag(all, "last_man_standing", false);
        let window = self.number(all, "last_man_standing_window", 0..=86_400_000);
        let window = Duration::from_millis(window.unwrap_or(WINDOW_MS).into());
        let shrinks = self.flag(all, "allow_downscale", false);
        let least = all.setting("expected_votes").and_then(|votes| votes.value.parse().ok());
        if shrinks && least.is_none_or(|least: u32| least >= sum) {
            let message = format!(
                "`allow_downscale` changes nothing: without an `expected_votes` below {sum}, the \
                 votes of the node list, there is nothing to go down to"
            );
            self.doubt(all, "allow_downscale", message);
        }
        self.forgive(before);
        QuorumOptions {
            tie_breaker: breaks_ties.then(|| rule.flatten().unwrap_or(TieBreaker::Lowest)),
            last_man_standing: stands.then_some(window),
            downscale_to: least.filter(|least| shrinks && *least < sum),
            device: None,
            ping: false,
        }
    }

    fn tie_breaker(&mut self, setting: &Setting, nodes: &[NodeConf]) -> Option<TieBreaker> {
        match setting.value.as_str() {
            "lowest" => return Some(TieBreaker::Lowest),
            "highest" => return Some(TieBreaker::Highest),
            _ => {}
        }
        let words = setting.value.split([' ', '\t', ',']).filter(|word| !word.is_empty());
        let ids: Option<Vec<NodeId>> = words.map(|word| word.parse().ok().map(NodeId)).collect();
        let listed = |id: &NodeId| nodes.iter().any(|node| node.id == *id);
        match ids {
            Some(ids) if !ids.is_empty() && ids.iter().all(listed) => {
                Some(TieBreaker::FirstOf(ids))
            }
            _ => {
                let message = "`auto_tie_breaker_node` is `lowest`, `highest` or a list of the \
                               numbers (`nodeid`) of listed nodes";
                self.error(setting, message);
                None
            }
        }
    }

    fn doubt(&mut self, section: &Section, key: &str, message: String) {
        if let Some(setting) = section.setting(key) {
            self.remarks.push(Diagnostic::warning(setting.key_span.clone(), message));
        }
    }
}
