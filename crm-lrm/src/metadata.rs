//! Agents' meta-data: what they can do and which parameters they take.
//!
//! Real agents print much that is not quite the schema: text before the document, attributes
//! missing, entities that are not declared, a document that breaks off. All that can be understood
//! is kept, and [`Metadata::problems`] says what could not.

mod ask;
mod plugin;

use std::collections::BTreeMap;

use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};

pub use ask::{Cache, MetadataError, ask, fetch};
pub use plugin::plugin_document;

/// Meta-data that is kept of one agent, at most (longer documents are cut, and say so).
const PARAMETERS_MAX: usize = 2000;

/// One parameter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parameter {
    /// Its name.
    pub name: String,
    /// Must be given.
    pub required: bool,
    /// Must differ between resources (OCF 1.0), or the name of the group that must (OCF 1.1).
    pub unique: Option<String>,
    /// A change needs no restart.
    pub reloadable: bool,
    /// Its value is nobody else's business.
    pub private: bool,
    /// Should not be used any longer.
    pub deprecated: bool,
    /// Its former name, which the agent still accepts.
    pub obsoletes: Option<String>,
    /// `string`, `integer`, `boolean`, `time`, `select`, ...
    pub kind: String,
    /// What holds if it is not given.
    pub default: Option<String>,
    /// The values of a `select`.
    pub options: Vec<String>,
    /// In a line.
    pub short: String,
    /// In full.
    pub long: String,
}

/// One action with its suggested times, as text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Action {
    /// `start`, `monitor`, ...
    pub name: String,
    /// The other attributes: `timeout`, `interval`, `depth`, `role`, ...
    pub attributes: BTreeMap<String, String>,
}

/// What an agent says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// Its own name.
    pub name: String,
    /// The version of OCF that it follows, as text; empty means 1.0.
    pub version: String,
    /// In a line.
    pub short: String,
    /// In full.
    pub long: String,
    /// In the agent's order.
    pub parameters: Vec<Parameter>,
    /// In the agent's order.
    pub actions: Vec<Action>,
    /// What could not be understood.
    pub problems: Vec<String>,
    /// What the agent printed.
    pub raw: String,
}

impl Metadata {
    /// Whether the agent lists an action.
    pub fn has(&self, action: &str) -> bool {
        self.actions.iter().any(|known| known.name == action)
    }

    /// Whether the agent sets a flag on an action, such as `on_target` or `automatic`.
    pub fn declares(&self, action: &str, flag: &str) -> bool {
        let values = self.actions.iter().filter(|known| known.name == action);
        values.filter_map(|known| known.attributes.get(flag)).any(|it| it == "1" || it == "true")
    }

    /// The action that takes over changed parameters without a restart, if the agent has one.
    /// `reload` meant that before OCF 1.1; since then it is the service's own, and ours is
    /// `reload-agent` (as Pacemaker 2.1).
    pub fn reload_action(&self) -> Option<&'static str> {
        match self.is_ocf_1_1() {
            true => self.has("reload-agent").then_some("reload-agent"),
            false => self.has("reload").then_some("reload"),
        }
    }

    /// Parameters whose change needs a restart; `None` if every change does.
    pub fn unreloadable(&self) -> Option<Vec<&str>> {
        let reload = self.reload_action()?;
        let restarts = |p: &&Parameter| match reload {
            "reload-agent" => !p.reloadable,
            _ => p.unique.is_some(),
        };
        Some(self.parameters.iter().filter(restarts).map(|p| &*p.name).collect())
    }

    /// Parameters that are nobody else's business: those that say so, or, where none does, those
    /// with the usual names (as Pacemaker 2.1).
    pub fn private(&self) -> Vec<&str> {
        let said = self.parameters.iter().any(|p| p.private);
        let usual = |p: &Parameter| matches!(&*p.name, "password" | "passwd" | "user");
        let is = |p: &&Parameter| if said { p.private } else { usual(p) };
        self.parameters.iter().filter(is).map(|p| &*p.name).collect()
    }

    fn is_ocf_1_1(&self) -> bool {
        let mut parts = self.version.trim().split('.').map(|part| part.parse::<u32>().unwrap_or(0));
        (parts.next().unwrap_or(0), parts.next().unwrap_or(0)) >= (1, 1)
    }
}

/// Reads a document; whatever an agent prints gives some meta-data.
pub fn parse(raw: &str) -> Metadata {
    let mut metadata = Metadata { raw: raw.to_owned(), ..Metadata::default() };
    let start = ["<?xml", "<resource-agent", "<parameters", "<!DOCTYPE"]
        .into_iter()
        .filter_map(|mark| raw.find(mark))
        .min();
    let Some(start) = start else {
        metadata.problems.push("it printed no XML document".to_owned());
        return metadata;
    };
    if !raw[..start].trim().is_empty() {
        metadata.problems.push("there is text before the document".to_owned());
    }
    let mut reader = Reader::from_str(&raw[start..]);
    let config = reader.config_mut();
    config.check_end_names = false;
    config.allow_dangling_amp = true;
    config.allow_unmatched_ends = true;
    let mut parser = Parser::default();
    loop {
        match reader.read_event() {
            Ok(Event::Start(tag)) => {
                parser.open(&tag, &mut metadata);
                parser.path.push(name_of(&tag));
            }
            Ok(Event::Empty(tag)) => {
                parser.open(&tag, &mut metadata);
                let name = name_of(&tag);
                parser.close(&name, &mut metadata);
            }
            Ok(Event::End(tag)) => {
                let name = tag.name().as_ref().to_owned();
                parser.close(&name, &mut metadata);
                if let Some(at) = parser.path.iter().rposition(|open| *open == name) {
                    parser.path.truncate(at);
                }
            }
            Ok(Event::Text(text)) => parser.text.push_str(&text),
            Ok(Event::CData(text)) => parser.text.push_str(&text),
            Ok(Event::GeneralRef(reference)) => {
                let name = reference.to_string();
                parser.text.push_str(&resolve(&name));
            }
            Ok(Event::Eof) => break,
            Ok(_) => {}
            Err(error) => {
                metadata.problems.push(format!("the document breaks off: {error}"));
                break;
            }
        }
    }
    if !parser.path.is_empty() {
        metadata.problems.push(format!("`{}` is not closed", parser.path.join("/")));
    }
    // Fence agents mark both names of a renamed parameter as required, and take either.
    let old_names: Vec<String> =
        metadata.parameters.iter().filter_map(|parameter| parameter.obsoletes.clone()).collect();
    for parameter in &mut metadata.parameters {
        parameter.required &= !old_names.contains(&parameter.name);
    }
    metadata
}

#[derive(Default)]
struct Parser {
    path: Vec<String>,
    text: String,
    parameter: Option<Parameter>,
    skipped: usize,
}

impl Parser {
    fn open(&mut self, tag: &BytesStart<'_>, metadata: &mut Metadata) {
        self.text.clear();
        let get = |wanted: &str| attribute(tag, wanted);
        let yes = |wanted: &str| crm_scalar::is_true(get(wanted).as_deref());
        match name_of(tag).as_str() {
            "resource-agent" => {
                metadata.name = get("name").unwrap_or_default();
                metadata.short = get("shortdesc").unwrap_or_default();
            }
            "parameter" => {
                let group = get("unique-group");
                let unique = group.or_else(|| yes("unique").then(|| get("name")).flatten());
                self.parameter = Some(Parameter {
                    name: get("name").unwrap_or_default(),
                    required: yes("required"),
                    unique,
                    reloadable: yes("reloadable"),
                    private: yes("private"),
                    deprecated: yes("deprecated"),
                    obsoletes: get("obsoletes"),
                    kind: "string".to_owned(),
                    ..Parameter::default()
                });
            }
            "content" => {
                if let Some(parameter) = &mut self.parameter {
                    parameter.kind = get("type").unwrap_or_else(|| "string".to_owned());
                    parameter.default = get("default");
                }
            }
            "option" => {
                if let (Some(parameter), Some(value)) = (&mut self.parameter, get("value")) {
                    parameter.options.push(value);
                }
            }
            "deprecated" => {
                if let Some(parameter) = &mut self.parameter {
                    parameter.deprecated = true;
                }
            }
            "action" => {
                let mut attributes = all_attributes(tag);
                let name = attributes.remove("name").unwrap_or_default();
                metadata.actions.push(Action { name, attributes });
            }
            _ => {}
        }
    }

    fn close(&mut self, name: &str, metadata: &mut Metadata) {
        match name {
            "shortdesc" | "longdesc" => {
                let text = std::mem::take(&mut self.text).trim().to_owned();
                let place = match (&mut self.parameter, name) {
                    (Some(parameter), "shortdesc") => &mut parameter.short,
                    (Some(parameter), _) => &mut parameter.long,
                    (None, "shortdesc") => &mut metadata.short,
                    (None, _) => &mut metadata.long,
                };
                // Several languages: the first is kept.
                if place.is_empty() {
                    *place = text;
                }
            }
            "version" if self.parameter.is_none() => {
                metadata.version = std::mem::take(&mut self.text).trim().to_owned();
            }
            "parameter" => {
                if let Some(parameter) = self.parameter.take() {
                    self.keep(parameter, metadata);
                }
            }
            _ => {}
        }
    }

    fn keep(&mut self, parameter: Parameter, metadata: &mut Metadata) {
        if parameter.name.is_empty() {
            metadata.problems.push("a parameter has no name".to_owned());
        } else if metadata.parameters.iter().any(|known| known.name == parameter.name) {
            metadata.problems.push(format!("parameter `{}` is there twice", parameter.name));
        } else if metadata.parameters.len() == PARAMETERS_MAX {
            self.skipped += 1;
            if self.skipped == 1 {
                metadata.problems.push(format!("more than {PARAMETERS_MAX} parameters"));
            }
        } else {
            metadata.parameters.push(parameter);
        }
    }
}

fn name_of(tag: &BytesStart<'_>) -> String {
    tag.name().as_ref().to_owned()
}

fn attribute(tag: &BytesStart<'_>, wanted: &str) -> Option<String> {
    all_attributes(tag).remove(wanted)
}

fn all_attributes(tag: &BytesStart<'_>) -> BTreeMap<String, String> {
    let mut attributes = tag.html_attributes();
    let readable = attributes.with_checks(false).filter_map(Result::ok);
    readable
        .map(|attribute| {
            let name = attribute.key.as_ref().to_owned();
            (name, unescape(&attribute.value))
        })
        .collect()
}

/// Replaces what can be replaced and leaves the rest as it stands.
fn unescape(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('&') {
        plain.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        match rest.split_once(';') {
            Some((name, after)) if name.len() < 10 => {
                plain.push_str(&resolve(name));
                rest = after;
            }
            _ => plain.push('&'),
        }
    }
    plain.push_str(rest);
    plain
}

fn resolve(name: &str) -> String {
    let code = name.strip_prefix('#').and_then(|code| match code.strip_prefix('x') {
        Some(hex) => u32::from_str_radix(hex, 16).ok(),
        None => code.parse().ok(),
    });
    match (name, code.and_then(char::from_u32)) {
        (_, Some(c)) => c.to_string(),
        ("lt", _) => "<".to_owned(),
        ("gt", _) => ">".to_owned(),
        ("amp", _) => "&".to_owned(),
        ("quot", _) => "\"".to_owned(),
        ("apos", _) => "'".to_owned(),
        _ => format!("&{name};"),
    }
}

#[cfg(test)]
#[path = "metadata_test.rs"]
mod tests;
