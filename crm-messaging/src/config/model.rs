//! The whole file, read and checked.

use std::path::Path;

use super::reader::Reader;
use super::{
    ConfigError, DeviceConf, Diagnostic, EngineKind, LoggingConf, NodeConf, SecurityConf, Severity,
    TotemConf, check, syntax,
};
use crate::group::{ListId, NodeId};
use crate::quorum::{QuorumConfig, QuorumOptions};

/// Everything that cluster.conf says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConf {
    /// Section `totem`.
    pub totem: TotemConf,
    /// Section `nodelist`, ordered by node number.
    pub nodes: Vec<NodeConf>,
    /// Which of the node lists that the running cluster has had this is.
    pub list: ListId,
    /// Section `quorum`: how votes count.
    pub quorum: QuorumConfig,
    /// Section `quorum`: what changes who counts while the cluster runs.
    pub quorum_options: QuorumOptions,
    /// `wait_for_all: 0` is written: a node that starts alone may act as soon as it has quorum.
    pub starts_alone: bool,
    /// Section `quorum.device`.
    pub device: Option<DeviceConf>,
    /// Section `logging`.
    pub logging: LoggingConf,
    /// Section `security`.
    pub security: SecurityConf,
    /// Section `system`: the ring asks for real-time priority.
    pub realtime: bool,
    /// Section `system`: the daemon serves Corosync's client API.
    pub corosync_api: bool,
    /// Section `system`: the group communication engine.
    pub engine: EngineKind,
    /// What does not do what the file says, or is doubtful.
    pub warnings: Vec<Diagnostic>,
    path: String,
    text: String,
}

impl ClusterConf {
    /// Reads and parses the file.
    ///
    /// # Errors
    /// In words: why the file cannot be read, or every error in it with line and caret.
    pub fn load(path: &Path) -> Result<ClusterConf, String> {
        let shown = path.display().to_string();
        let text = crm_text::read(path).map_err(|error| {
            format!(
                "cannot read the cluster configuration {shown}: {error}\n\
                 This machine is not in a cluster yet: 'crm cluster init' creates one, 'crm cluster join' \
                 joins one, and 'crm cluster import' takes over from Pacemaker. CRM_CONFIG names another file."
            )
        })?;
        ClusterConf::parse(&shown, text.as_str()).map_err(|error| error.to_string())
    }

    /// Parses the content of a file, in whatever way its text was saved; `path` is for messages.
    ///
    /// # Errors
    /// In words: it is no text, or every error in it with line and caret.
    pub fn from_bytes(path: &str, bytes: &[u8]) -> Result<ClusterConf, String> {
        let text = crm_text::Text::decode(bytes)
            .map_err(|why| format!("cannot read the cluster configuration {path}: {why}"))?;
        ClusterConf::parse(path, text.as_str()).map_err(|error| error.to_string())
    }

    /// Parses the text of a file; `path` is for messages only.
    ///
    /// # Errors
    /// Every error in the file.
    pub fn parse(path: &str, text: &str) -> Result<ClusterConf, ConfigError> {
        let fail =
            |errors| Err(ConfigError { path: path.to_owned(), text: text.to_owned(), errors });
        let root = match syntax::parse(text) {
            Ok(root) => root,
            Err(error) => return fail(vec![error]),
        };
        let mut reader = Reader::default();
        check::check(&root, &mut reader.remarks);
        let engine = reader.engine(&root);
        if engine == EngineKind::Corosync {
            // Corosync implements the settings that the ring lacks.
            reader.remarks.retain(|remark| remark.severity == Severity::Warning);
        }
        let mut totem = reader.totem(&root);
        totem.multicast = reader.multicast(&root, totem.first_name());
        let nodes = reader.nodes(&root);
        let list = reader.list_id(&root);
        let (mut quorum, mut quorum_options) = reader.quorum(&root, &nodes);
        let name = totem.first_name();
        let device = reader.device(&root, &nodes, name, &mut quorum, &mut quorum_options);
        let is_written = root.named("quorum").any(|q| q.setting("wait_for_all").is_some());
        let logging = reader.logging(&root);
        let security = reader.security(&root);
        let realtime = reader.realtime(&root);
        let corosync_api = reader.corosync_api(&root);
        if !reader.errors.is_empty() {
            return fail(reader.errors);
        }
        Ok(ClusterConf {
            totem,
            nodes,
            list,
            quorum,
            quorum_options,
            starts_alone: is_written && !quorum.wait_for_all,
            device,
            logging,
            security,
            realtime,
            corosync_api,
            engine,
            warnings: reader.remarks,
            path: path.to_owned(),
            text: text.to_owned(),
        })
    }

    /// What to tell at the start: each doubt with its line, and all settings without effect in one
    /// remark.
    pub fn remarks(&self) -> Vec<(Severity, String)> {
        let is_note = |remark: &&Diagnostic| remark.severity == Severity::Note;
        let mut all: Vec<(Severity, String)> = self
            .warnings
            .iter()
            .filter(|remark| !is_note(remark))
            .map(|remark| (remark.severity, remark.render(&self.path, &self.text)))
            .collect();
        let notes: Vec<String> = self
            .warnings
            .iter()
            .filter(is_note)
            .map(|note| format!("line {}: {}", note.line(&self.text), note.message))
            .collect();
        if !notes.is_empty() {
            let notes = notes.join("\n  ");
            all.push((
                Severity::Note,
                format!("{} has settings without effect\n  {notes}", self.path),
            ));
        }
        all
    }

    /// Whether two nodes can use these files together. Logging, security and the other local settings may differ.
    pub fn agrees_with(&self, other: &ClusterConf) -> bool {
        self.totem == other.totem
            && self.nodes == other.nodes
            && self.quorum == other.quorum
            && self.quorum_options == other.quorum_options
            && self.starts_alone == other.starts_alone
            && self.device == other.device
            && self.engine == other.engine
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    /// The file's text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The numbers of the links in use.
    pub fn link_numbers(&self) -> Vec<usize> {
        self.nodes.first().into_iter().flat_map(NodeConf::links).map(|(link, _)| link).collect()
    }

    /// [`NodeConf::addresses`] for a node that has these addresses on the links in use, in their order.
    pub fn on_links(&self, addresses: &[String]) -> Vec<String> {
        let mut numbers = self.link_numbers().into_iter();
        let mut by_number = Vec::new();
        for address in addresses {
            by_number.resize(numbers.next().unwrap_or(by_number.len()), String::new());
            by_number.push(address.clone());
        }
        by_number
    }

    /// The node of that number.
    pub fn node(&self, id: NodeId) -> Option<&NodeConf> {
        self.nodes.iter().find(|node| node.id == id)
    }
}
