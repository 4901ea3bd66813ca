//! Reads a production configuration, and what its status section has recorded.

use std::collections::BTreeMap;

use crm_client::access::FileAccess;
use crm_client::files::read_text;
use crm_core::cib::{Element, needs_upgrade, parse, upgrade};
use crm_core::edit::empty_configuration;
use crm_core::model::status::history::base;
use crm_core::model::status::{self, NodeState};
use crm_language::agents::Installed;
use crm_language::message::Source;
use crm_language::quote_word;
use crm_lrm::AgentPaths;
use crm_shell::editor;
use crm_shell::session::{Options, Session};

use crate::Result;

/// The text of a CIB without any configuration.
fn empty() -> String {
    let root = r#"cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0""#;
    format!("<{root}>{}<status/></cib>", empty_configuration())
}

/// A production CIB.
pub struct Production {
    pub cib: Element,
    /// Has the configuration open, and knows where the file defines each object.
    pub session: Session,
}

impl Production {
    /// Reads CIB XML or crm syntax. `name` is the file's name, for messages.
    pub fn parse(name: &str, text: &str) -> Result<Production> {
        let is_xml = text.trim_start().starts_with('<');
        if !is_xml {
            return from_statements(name, without_final_commit(text));
        }
        let cib = from_xml(name, text)?;
        let mut document = parse(&empty()).map_err(|error| error.message)?;
        if let Some(schema) = cib.attr("validate-with") {
            document.set_attr("validate-with", schema);
        }
        if let Some(configuration) = cib.child("configuration") {
            *document.child_or_insert("configuration") = configuration.clone();
        }
        let session = open(name, &document.to_string(), &private_directory()?)?;
        Ok(Production { cib, session })
    }

    pub fn has_fence_device(&self) -> bool {
        self.section("resources").any(|element| element.attr("class") == Some("stonith"))
    }

    /// Everything in a section of the configuration.
    pub fn section<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Element> + use<'a> {
        self.cib.at(&["configuration", name]).into_iter().flat_map(Element::descendants)
    }

    /// The nodes of the nodes section, by ascending ID.
    pub fn declared_nodes(&self) -> Vec<String> {
        let mut nodes: Vec<&Element> =
            self.section("nodes").filter(|e| e.name() == "node").collect();
        nodes.sort_by_key(|node| node.id().and_then(|id| id.parse::<u32>().ok()));
        nodes.iter().filter_map(|node| node.attr("uname")).map(str::to_owned).collect()
    }

    /// The nodes that constraints and fence devices name.
    pub fn mentioned_nodes(&self) -> Vec<String> {
        let mut names: Vec<&str> = Vec::new();
        for element in self.section("constraints").chain(self.section("resources")) {
            let value = element.attr("value").unwrap_or_default();
            match (element.name(), element.attr("name").or(element.attr("attribute"))) {
                ("rsc_location", _) => names.extend(element.attr("node")),
                ("expression", Some("#uname")) => names.push(value),
                ("nvpair", Some("pcmk_host_list" | "hostlist")) => {
                    names.extend(value.split([' ', ',', ';']));
                }
                ("nvpair", Some("pcmk_host_map")) => {
                    let pairs = value.split([' ', ';']);
                    names.extend(pairs.filter_map(|pair| Some(pair.split_once([':', '='])?.0)));
                }
                _ => {}
            }
        }
        names.retain(|name| !name.is_empty());
        names.sort_unstable();
        names.dedup();
        names.into_iter().map(str::to_owned).collect()
    }

    /// The longest successful run of each action of each resource, in milliseconds.
    pub fn durations(&self) -> BTreeMap<(String, String), u64> {
        let mut longest = BTreeMap::new();
        for history in status::node_states(&self.cib).flat_map(NodeState::resources) {
            for run in history.operations() {
                let succeeded =
                    matches!(run.exit_code(), Some(0 | 8)) && run.status().unwrap_or(0) == 0;
                if let Some(time @ 1..) = run.run_ms().filter(|_| succeeded) {
                    let key = (base(history.id()).to_owned(), run.name().to_owned());
                    let known = longest.entry(key).or_insert(0);
                    *known = time.max(*known);
                }
            }
        }
        longest
    }

    /// The transient attributes: node, name and value.
    pub fn transient_attributes(&self) -> Vec<(&str, &str, &str)> {
        let mut all = Vec::new();
        for state in status::node_states(&self.cib) {
            let pairs = state.attributes().chain(state.utilization());
            all.extend(pairs.filter_map(|(name, value)| Some((state.name()?, name, value))));
        }
        all
    }
}

/// The value of a pair in the sets of this kind that `owner` has.
pub fn value<'a>(owner: &'a Element, kind: &str, name: &str) -> Option<&'a str> {
    let mut pairs = owner.children().filter(|set| set.name() == kind).flat_map(Element::children);
    pairs.find(|pair| pair.attr("name") == Some(name))?.attr("value")
}

fn from_xml(name: &str, text: &str) -> Result<Element> {
    let root = parse(text).map_err(|e| {
        format!("{name}:{}:{}: the XML cannot be parsed: {}", e.line, e.column, e.message)
    })?;
    let cib = match root.name() {
        "cib" if root.child("configuration").is_some() => root,
        "configuration" => Element::new("cib").with_child(root),
        other => {
            let found = format!("{name}: <{other}> is not a CIB with a configuration");
            return Err(format!("{found}; save one with 'cibadmin --query'").into());
        }
    };
    if needs_upgrade(&cib) {
        return upgrade(&cib).map_err(|error| format!("{name}: {error}").into());
    }
    Ok(cib)
}

/// A script for `crm configure` ends with commands that a file for `load` does not have.
fn without_final_commit(text: &str) -> &str {
    let mut kept = text;
    while let Some((before, last)) = kept.trim_end().rsplit_once('\n')
        && matches!(last.trim(), "verify" | "commit" | "end" | "quit" | "exit")
    {
        kept = before;
    }
    kept
}

/// Paths in which no agent of this machine is found.
pub fn no_agents() -> AgentPaths {
    let nowhere = || std::path::PathBuf::from("/dev/null");
    AgentPaths {
        ocf: Vec::new(),
        lsb: nowhere(),
        heartbeat: nowhere(),
        stonith_external: nowhere(),
        stonith_libraries: nowhere(),
        fence: Vec::new(),
        ..AgentPaths::default()
    }
}

/// A temporary directory for files that may contain secrets.
fn private_directory() -> Result<tempfile::TempDir> {
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let directory = tempfile::Builder::new().permissions(mode).tempdir();
    Ok(directory.map_err(|e| format!("cannot create a temporary directory: {e}; set TMPDIR"))?)
}

/// A shell session that edits a copy of `cib`.
fn open(name: &str, cib: &str, directory: &tempfile::TempDir) -> Result<Session> {
    let file = directory.path().join("cib.xml");
    std::fs::write(&file, cib)?;
    let agents = Box::new(Installed::new(&[]).with_paths(no_agents()));
    let mut session = Session::new(Box::new(FileAccess::new(file)), agents, Options::default());
    if let Err(failure) = editor::open(&mut session).map(drop) {
        session.report(failure, None);
        return Err(format!("{name} was not loaded").into());
    }
    Ok(session)
}

/// Loads the statements as `crm configure load` does, without running or requiring any agent of this machine.
fn from_statements(name: &str, text: &str) -> Result<Production> {
    let directory = private_directory()?;
    let mut session = open(name, &empty(), &directory)?;
    // Messages should name the user's file, but a pipe can be read only once.
    let mut source = std::path::PathBuf::from(name);
    if name == "-" || !source.is_file() || read_text(name).ok().as_deref() != Some(text) {
        source = directory.path().join("input");
        std::fs::write(&source, text)?;
    }
    let text = format!("configure\nload update {}\n", quote_word(&source.to_string_lossy()));
    session.run_text(Source { name: None, text });
    if session.failed > 0 {
        return Err(format!("{name} was not loaded").into());
    }
    let mut cib = parse(&empty()).map_err(|error| error.message)?;
    if let Some(editor) = &session.editor {
        *cib.child_or_insert("configuration") = editor.now.root().clone();
    }
    Ok(Production { cib, session })
}
