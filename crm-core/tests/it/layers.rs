//! Which module may know which: what is written in one layer imports nothing from a later one, and no more
//! than two modules import each other in a circle.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The layers of a crate, the first one knows none of the others. A module belongs to the layer that
/// names it, or the closest one that it is in; `""` is the crate itself.
type Layers = &'static [&'static [&'static str]];

const CRATES: [(&str, Layers); 5] = [
    (
        "crm-core",
        &[
            &["score", "interner"],
            &["scalar", "rules", "cib"],
            &["agents"],
            &["scheduler::digest", "scheduler::model", "model"],
            &["transition"],
            &["scheduler::input"],
            &["scheduler::constraints"],
            &["scheduler::placement"],
            &["scheduler::actions"],
            &["scheduler"],
            &["explain", "devices", "alerts"],
            &[""],
        ],
    ),
    ("crm-client/language", &[&["token", "message", "visible", "vocabulary", "written"], &[""]]),
    (
        "crm-client",
        &[
            &["paths", "sys", "files", "neighbours", "clock", "contention"],
            &["access"],
            &["describe", "summary", "service", "replicas", "acl_filter", "load"],
            &["problems", "quorum", "plan"],
            &["predict"],
            &["question", "error", "conflict"],
            &["resources", "revisions", "history", "overview"],
            &[""],
        ],
    ),
    ("crm-shell/tools", &[&["exit"], &["render"], &[""]]),
    ("crm-shell", &[&[""], &["completion"]]),
];

#[test]
fn no_module_imports_one_of_a_later_layer() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut wrong = Vec::new();
    for (name, layers) in CRATES {
        let modules = modules(&root.join(name).join("src")).unwrap();
        for (module, text) in &modules {
            // The crate itself names its modules, whatever layer they are in.
            if module.is_empty() {
                continue;
            }
            for import in imports(module, text) {
                let known = |path: &&[String]| modules.contains_key(*path);
                let of = (1..=import.len()).rev().map(|end| &import[..end]).find(known);
                if of.is_some_and(|of| layer(layers, of) > layer(layers, module)) {
                    wrong.push(format!(
                        "{name}: {} knows {}",
                        module.join("::"),
                        import.join("::")
                    ));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Circles that may be there: the crate, the modules in it, and why.
const CIRCLES: [(&str, &[&str], &str); 1] = [(
    "crmd/core",
    &[
        "controller::alerts",
        "controller::authority",
        "controller::cib",
        "controller::context",
        "controller::events",
        "controller::membership",
        "controller::membership::sync",
        "controller::membership::transfer",
        "controller::outbox",
        "controller::roster",
    ],
    "the context consists of the shared components, which read each other and raise events that carry their types",
)];

#[test]
fn no_more_than_two_modules_import_each_other_in_a_circle() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let workspace = fs::read_to_string(root.join("Cargo.toml")).unwrap();
    let members = workspace.lines().find(|line| line.starts_with("members = [")).unwrap();
    let mut wrong = Vec::new();
    for name in members.split('"').skip(1).step_by(2).filter(|name| *name != "tests") {
        for circle in circles(&modules(&root.join(name).join("src")).unwrap()) {
            let is_known = |(of, modules, _): &(&str, &[&str], &str)| {
                *of == name && circle.iter().all(|module| modules.contains(&module.as_str()))
            };
            if !CIRCLES.iter().any(is_known) {
                wrong.push(format!("{name}: {}", circle.join(", ")));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_circle_is_found_through_what_a_module_hands_on() {
    let module = |path: &str, text: &str| {
        (path.split("::").filter(|p| !p.is_empty()).map(str::to_string).collect(), text.to_string())
    };
    let mut all = BTreeMap::from([
        module("", "mod a; mod b; mod c;"),
        module("a", "use crate::b::B; pub struct A;"),
        module("b", "mod inner; pub use inner::B;"),
        module("b::inner", "use crate::c::C; pub struct B;"),
        module("c", "pub struct C(crate::a::A);"),
    ]);
    assert_eq!(circles(&all), [["a", "b::inner", "c"]]);
    all.extend([module("c", "pub struct C;")]);
    assert!(circles(&all).is_empty());
}

#[test]
fn imports_are_found_in_every_form() {
    let module = ["a".to_string(), "b".to_string()];
    let text = "use crate::x::{y as o, z::{v, w}}; use super::c; fn f() { crate::g::h(super::super::i) }\n\
                // crate::comment\n#[cfg(test)]\nmod tests { use crate::later; }";
    let found: Vec<String> = imports(&module, text).iter().map(|path| path.join("::")).collect();
    assert_eq!(found, ["x::y", "x::z::v", "x::z::w", "a::c", "g::h", "i"]);
}

fn layer(layers: Layers, module: &[String]) -> usize {
    let names =
        layers.iter().enumerate().flat_map(|(at, names)| names.iter().map(move |n| (n, at)));
    let around = names.filter(|(name, _)| {
        let mut parts = name.split("::").filter(|part| !part.is_empty()).enumerate();
        parts.all(|(at, part)| module.get(at).is_some_and(|m| m == part))
    });
    around.max_by_key(|(name, _)| name.len()).map_or(0, |(_, at)| at)
}

/// Modules that reach each other over imports, if they are more than two. A module that imports what another
/// one only hands on depends on where it is written. A module may name those inside it: it declares them.
fn circles(modules: &BTreeMap<Vec<String>, String>) -> Vec<Vec<String>> {
    let read = |(module, text): (&'_ Vec<String>, &'_ String)| {
        (module.clone(), Module::read(module, text))
    };
    let modules: BTreeMap<Vec<String>, Module> = modules.iter().map(read).collect();
    let known: BTreeMap<&[String], BTreeSet<&[String]>> = modules
        .iter()
        .map(|(module, content)| {
            let used = content.imports.iter().map(|import| written_in(&modules, import, 0));
            (module.as_slice(), used.filter(|used| !used.starts_with(module)).collect())
        })
        .collect();
    let reached = |from: &[String]| {
        let (mut reached, mut left) = (BTreeSet::new(), vec![from]);
        while let Some(next) = left.pop() {
            let new =
                known.get(next).into_iter().flatten().filter(|module| reached.insert(**module));
            left.extend(new.copied().collect::<Vec<_>>());
        }
        reached
    };
    let reached: BTreeMap<&[String], BTreeSet<&[String]>> =
        known.keys().map(|module| (*module, reached(module))).collect();
    let circle = |(module, others): (&&[String], &BTreeSet<&[String]>)| -> Vec<String> {
        let back = others.iter().filter(|other| reached[**other].contains(module));
        back.map(|module| module.join("::")).collect()
    };
    let all: BTreeSet<Vec<String>> = reached.iter().map(circle).collect();
    all.into_iter().filter(|circle| circle.len() > 2).collect()
}

/// What a module says of itself and of others.
struct Module {
    /// What is written in it.
    defined: BTreeSet<String>,
    /// The paths that it names in its crate.
    imports: Vec<Vec<String>>,
    /// The paths of its `use` that begin with a module inside it.
    inner: Vec<Vec<String>>,
}

impl Module {
    fn read(module: &[String], text: &str) -> Module {
        let words: Vec<&str> = text
            .split(|c: char| !c.is_alphanumeric() && !"_'!".contains(c))
            .filter(|w| !w.is_empty())
            .collect();
        let defines = ["fn", "struct", "enum", "trait", "type", "const", "static", "macro_rules!"];
        let defined = words.windows(2).filter(|pair| defines.contains(&pair[0]));
        let mut inner = Vec::new();
        for (at, _) in text.match_indices("use ") {
            let path = &text[at + 4..];
            if !path.starts_with("crate::") && !path.starts_with("super::") {
                names(path, module, &mut inner);
            }
        }
        let defined = defined.map(|pair| pair[1].to_string()).collect();
        Module { defined, imports: imports(module, text), inner }
    }
}

/// The module in which the thing that a path leads to is written.
fn written_in<'a>(
    modules: &'a BTreeMap<Vec<String>, Module>,
    path: &[String],
    depth: usize,
) -> &'a [String] {
    let known = |end: usize| modules.get_key_value(&path[..end]).map(|found| (end, found));
    let Some((end, (module, content))) = (0..=path.len()).rev().find_map(known) else { return &[] };
    let Some(name) = path.get(end).filter(|_| depth < 8) else { return module };
    let elsewhere = |of: &&Vec<String>| of.last() == Some(name) && of[..] != path[..=end];
    let mut handed_on = content.inner.iter().chain(&content.imports);
    match handed_on.find(elsewhere).filter(|_| !content.defined.contains(name)) {
        Some(path) => written_in(modules, path, depth + 1),
        None => module,
    }
}

/// The sources of a crate by module, without those of tests.
pub(crate) fn modules(root: &Path) -> io::Result<BTreeMap<Vec<String>, String>> {
    let (mut found, mut left) = (BTreeMap::new(), vec![(root.to_path_buf(), Vec::new())]);
    while let Some((dir, module)) = left.pop() {
        for entry in fs::read_dir(&dir)? {
            let path: PathBuf = entry?.path();
            let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            let mut inside = module.clone();
            if !matches!(&*name, "mod" | "lib") {
                inside.push(name);
            }
            if inside.last().is_some_and(|name| name == "tests" || name.ends_with("_test")) {
                continue;
            } else if path.is_dir() {
                left.push((path, inside));
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                found.insert(inside, fs::read_to_string(&path)?);
            }
        }
    }
    let tests: Vec<Vec<String>> =
        found.iter().flat_map(|(module, text)| tests_of(module, text)).collect();
    found.retain(|module, _| !tests.iter().any(|test| module.starts_with(test)));
    Ok(found)
}

/// The modules that another one declares for its tests only.
fn tests_of(module: &[String], text: &str) -> Vec<Vec<String>> {
    let declared = text.split("#[cfg(test)]\n").skip(1).filter_map(|after| {
        let declaration = after.lines().next()?.strip_suffix(';')?;
        let name = declaration.rsplit_once("mod ")?.1;
        Some(module.iter().cloned().chain([name.to_string()]).collect())
    });
    declared.collect()
}

/// The paths that a module names in its crate, tests and comments left out.
fn imports(module: &[String], text: &str) -> Vec<Vec<String>> {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let code: Vec<&str> = text.lines().map(|l| l.split("//").next().unwrap_or_default()).collect();
    let code = code.join("\n");
    let mut found = Vec::new();
    let mut rest = code.as_str();
    while let Some(at) = ["crate::", "super::"].iter().filter_map(|w| rest.find(w)).min() {
        let (before, mut path) = (rest[..at].chars().next_back(), &rest[at..]);
        let mut base = Vec::new();
        if let Some(after) = path.strip_prefix("crate::") {
            path = after;
        } else {
            base = module.to_vec();
            while let Some(after) = path.strip_prefix("super::") {
                base.pop();
                path = after;
            }
        }
        // `$crate` and names that only end so are something else.
        let whole = !before.is_some_and(|c| c.is_alphanumeric() || "_$:".contains(c));
        let mut others = Vec::new();
        rest = names(path, &base, if whole { &mut found } else { &mut others });
    }
    found
}

/// Adds the paths that a text begins with, `a::{b, c::d}` being two. Returns what follows.
fn names<'a>(text: &'a str, base: &[String], found: &mut Vec<Vec<String>>) -> &'a str {
    let mut text = text.trim_start();
    if let Some(mut list) = text.strip_prefix('{') {
        loop {
            list = list.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
            match list.strip_prefix('}') {
                Some(after) => return after,
                None if list.is_empty() => return list,
                None => list = names(list, base, found),
            }
        }
    }
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    let mut path = base.to_vec();
    path.push(text[..end].to_string());
    text = &text[end..];
    match text.strip_prefix("::") {
        Some(after) => names(after, &path, found),
        None => {
            found.push(path);
            // What it is called here does not matter.
            if let Some(alias) = text.strip_prefix(" as ") {
                let end = alias.find(|c: char| !c.is_alphanumeric() && c != '_');
                return &alias[end.unwrap_or(alias.len())..];
            }
            // Something odd must not be looked at again.
            if end == 0 { text.get(1..).unwrap_or_default() } else { text }
        }
    }
}
