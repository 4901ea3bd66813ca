//! A configuration in a file, as `crm assess` and `crm lab` read it: without this machine's cluster or agents.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use crm_client::access::FileAccess;
use crm_core::cib::{Element, parse};
use crm_core::edit::empty_configuration;
use crm_language::agents::Installed;
use crm_language::draft::Method;
use crm_language::message::Source;
use crm_language::{Content, lines};
use crm_lrm::AgentPaths;
use crm_messaging::config::ClusterConf;

use crate::editor;
use crate::session::{Failure, Options, Outcome, Session};

/// The name under which `crm import --output` writes the configuration.
const IMPORTED: &str = "configuration.crm";
/// The commands of `crm configure` that change only the draft. A file can run no others.
const EDITS: &[&str] = &["modgroup", "delete", "rename", "set", "erase", "default-timeouts"];
/// The commands that surround the statements in a script, and are skipped.
const FRAME: &[&str] = &["configure", "verify", "commit", "show", "end", "up", "quit", "exit"];

/// A CIB with this configuration, and without status.
pub fn document(configuration: Element) -> Element {
    let root = Element::new("cib").with("validate-with", "pacemaker-3.9").with("admin_epoch", "0");
    let root = root.with("epoch", "1").with("num_updates", "0");
    root.with_child(configuration).with_child(Element::new("status"))
}

/// Paths in which no agent of this machine is found.
pub fn no_agents() -> AgentPaths {
    let nowhere = || PathBuf::from("/dev/null");
    AgentPaths {
        ocf: Vec::new(),
        lsb: nowhere(),
        heartbeat: nowhere(),
        stonith_plugins: Vec::new(),
        fence: Vec::new(),
        ..AgentPaths::default()
    }
}

/// A private copy of a CIB, which may contain secrets. It exists as long as the directory.
pub(super) fn copy(cib: &Element) -> Result<(FileAccess, tempfile::TempDir), String> {
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let directory = tempfile::Builder::new().permissions(mode).tempdir();
    let directory =
        directory.map_err(|e| format!("cannot create a temporary directory: {e}; set TMPDIR"))?;
    let file = directory.path().join("cib.xml");
    std::fs::write(&file, cib.to_string())
        .map_err(|error| format!("{}: {error}", file.display()))?;
    Ok((FileAccess::new(file), directory))
}

/// A session that edits a copy of `cib`, with the script `text` applied. The error names the file `name`; the reasons
/// have been printed.
///
/// # Errors
/// The CIB cannot be opened, or the script has errors.
pub fn open(name: &str, cib: &Element, text: &str) -> Result<Session, String> {
    let (access, _directory) = copy(cib)?;
    let agents = Box::new(Installed::new(&[]).with_paths(no_agents()));
    let mut session = Session::new(Box::new(access), agents, Options::default());
    session.run_text(Source { name: None, text: "configure".into() });
    let outcome =
        editor::open(&mut session).map(drop).and_then(|()| apply(&mut session, name, text));
    if let Err(failure) = outcome {
        session.report(failure, None);
        return Err(format!("{name} was not loaded"));
    }
    Ok(session)
}

/// Reads crm syntax: a file for `crm configure load`, or a script for `crm configure`.
///
/// # Errors
/// Those of [`open`].
pub fn from_statements(name: &str, text: &str) -> Result<(Element, Session), String> {
    let session = open(name, &document(empty_configuration()), text)?;
    let configuration = session.editor.as_ref().map(|editor| editor.now.root().clone());
    Ok((document(configuration.unwrap_or_else(empty_configuration)), session))
}

/// Loads the statements between two edits together, so that they may be in any order.
fn apply(session: &mut Session, name: &str, text: &str) -> Outcome {
    let source = Rc::new(Source { name: Some(name.into()), text: text.into() });
    // Everything else becomes empty lines, so that messages have the file's line numbers.
    let blank = |text: &str| "\n".repeat(text.matches('\n').count());
    let (mut statements, mut done) = (String::new(), 0);
    for line in lines(text) {
        let Content::Words(words) = &line.content else { continue };
        let is_in = |list: &[&str]| words.first().is_some_and(|word| list.contains(&&*word.text));
        let is_frame = is_in(FRAME) && (words.len() == 1 || !is_in(&["configure"]));
        if !is_frame && !is_in(EDITS) {
            continue;
        }
        statements += &text[done..line.span.start];
        statements += &blank(&text[line.span.clone()]);
        done = line.span.end;
        if !is_frame {
            let empty = blank(&statements);
            load(session, name, std::mem::replace(&mut statements, empty))?;
            session.run_line(&source, line);
            if session.failed > 0 {
                return Err(Failure::Said);
            }
        }
    }
    load(session, name, statements + &text[done..])
}

fn load(session: &mut Session, name: &str, text: String) -> Outcome {
    if text.trim().is_empty() {
        return Ok(());
    }
    editor::edit(session, |editing| editing.load_file(name, text, false, false, Method::Update))
}

/// The file that `path` stands for: in a directory, the one that `crm import --output` has written.
pub fn resolve(path: &str) -> String {
    match Path::new(path).is_dir() {
        true => Path::new(path).join(IMPORTED).display().to_string(),
        false => path.to_owned(),
    }
}

/// The cluster.conf that `crm import --output` has written beside this file, if it is one of its translations.
pub fn imported_conf(file: &str) -> Option<ClusterConf> {
    let file = Some(Path::new(file)).filter(|file| file.ends_with(IMPORTED))?;
    ClusterConf::load(&file.with_file_name("cluster.conf")).ok()
}

/// The nodes that the constraints, rules and fence devices of a CIB name.
pub fn mentioned_nodes(cib: &Element) -> Vec<String> {
    let sections = ["constraints", "resources", "fencing-topology"];
    let sections = sections.into_iter().filter_map(|name| cib.at(&["configuration", name]));
    let mut names: Vec<&str> = Vec::new();
    for element in sections.flat_map(Element::descendants) {
        let value = element.attr("value").unwrap_or_default();
        match (element.name(), element.attr("name").or(element.attr("attribute"))) {
            ("rsc_location", _) => names.extend(element.attr("node")),
            ("fencing-level", _) => names.extend(element.attr("target")),
            ("expression", Some("#uname")) => names.push(value),
            ("nvpair", Some("pcmk_host_list" | "hostlist")) => {
                names.extend(value.split([' ', ',', ';']))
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

/// Adds `node1`, `node2` and so on until there are `count` names.
pub fn fill_nodes(names: &mut Vec<String>, count: usize) {
    let unused = (1..).map(|number| format!("node{number}")).filter(|name| !names.contains(name));
    let added: Vec<String> = unused.take(count.saturating_sub(names.len())).collect();
    names.extend(added);
}

/// A file to assess.
pub(super) struct File {
    pub access: FileAccess,
    /// The report's line about nodes that the file does not declare.
    pub assumption: Option<String>,
    _copy: Option<tempfile::TempDir>,
}

impl File {
    /// Opens XML or crm syntax.
    pub fn open(path: &str, conf: Option<&ClusterConf>) -> Result<File, Failure> {
        let text = crm_client::files::read_text(path)?;
        let is_xml = text.trim_start().starts_with('<');
        let cib = if is_xml { parse(&text).ok() } else { Some(from_statements(path, &text)?.0) };
        match cib.filter(|cib| !is_xml || lacks_nodes(cib)) {
            Some(cib) => File::with_nodes(cib, conf),
            None => {
                Ok(File { access: FileAccess::new(path.into()), assumption: None, _copy: None })
            }
        }
    }

    /// A copy of a CIB. If it has no nodes, it gets those of `conf`, or else those that it names, and at least two.
    pub fn with_nodes(mut cib: Element, conf: Option<&ClusterConf>) -> Result<File, Failure> {
        let mut assumption = None;
        if lacks_nodes(&cib) {
            let nodes: Vec<(u32, String)> = match conf {
                Some(conf) => {
                    conf.nodes.iter().map(|node| (node.id.0, node.name.clone())).collect()
                }
                None => {
                    let mut names = mentioned_nodes(&cib);
                    fill_nodes(&mut names, 2);
                    (1..).zip(names).collect()
                }
            };
            let names: Vec<&str> = nodes.iter().map(|(_, name)| &**name).collect();
            assumption =
                Some(format!("The file declares no nodes; they are {}.", names.join(", ")));
            let section = cib.child_or_insert("configuration").child_or_insert("nodes");
            for (id, name) in nodes {
                section.push(Element::new("node").with("id", id.to_string()).with("uname", name));
            }
        }
        let (access, directory) = copy(&cib)?;
        Ok(File { access, assumption, _copy: Some(directory) })
    }
}

/// Whether this is a CIB that declares no node.
pub(super) fn lacks_nodes(cib: &Element) -> bool {
    cib.child("configuration")
        .is_some_and(|it| it.child("nodes").is_none_or(|all| all.child("node").is_none()))
}
