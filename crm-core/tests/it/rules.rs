//! Every rule that is cited by its number (like P-97) stands in docs/reference/scheduler, once.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

#[test]
fn every_cited_rule_is_written_down() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let rules = rules(&root.join("docs/reference/scheduler")).unwrap();
    assert!(rules.len() > 700, "only {} rules were found", rules.len());

    let mut files = Vec::new();
    collect(&root, &mut files).unwrap();
    let mut lost = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        for (number, line) in (1..).zip(text.lines()) {
            for rule in cited(line).filter(|rule| !rules.contains_key(*rule)) {
                let file = file.strip_prefix(&root).unwrap().display();
                lost.push(format!("{file}:{number}: there is no rule {rule}"));
            }
        }
    }
    assert!(lost.is_empty(), "{}", lost.join("\n"));
}

/// The rules of a directory, with where each is written. A rule begins with its number: as a
/// heading, as an item of a list, or in the first column of a table.
fn rules(dir: &Path) -> io::Result<HashMap<String, String>> {
    let mut files = Vec::new();
    collect(dir, &mut files)?;
    let mut rules = HashMap::new();
    for file in files {
        let text = fs::read_to_string(&file)?;
        for (number, line) in (1..).zip(text.lines()) {
            let Some(rest) = ["### ", "- **", "| **"].iter().find_map(|it| line.strip_prefix(it))
            else {
                continue;
            };
            let Some(rule) = cited(rest).next().filter(|rule| rest.starts_with(rule)) else {
                continue;
            };
            let place = format!("{}:{number}", file.display());
            if let Some(before) = rules.insert(rule.to_owned(), place.clone()) {
                panic!("{rule} is written down twice: {before} and {place}");
            }
        }
    }
    Ok(rules)
}

/// Numbers of rules in a line: one of five letters, a hyphen, digits, perhaps a small letter.
fn cited(line: &str) -> impl Iterator<Item = &str> {
    line.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_').filter(|word| {
        let Some(number) = word.strip_prefix(['I', 'P', 'A', 'O', 'N']) else { return false };
        let Some(number) = number.strip_prefix('-') else { return false };
        let digits = number.strip_suffix(|c: char| c.is_ascii_lowercase()).unwrap_or(number);
        !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit())
    })
}

/// Adds the sources and documents below a directory, but for what is built or hidden.
fn collect(dir: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name());
        if name == "target" || name.as_encoded_bytes().starts_with(b".") {
            continue;
        }
        if entry.file_type()?.is_dir() {
            collect(&path, files)?;
        } else if path.extension().is_some_and(|ext| ext == "rs" || ext == "md") {
            files.push(path);
        }
    }
    Ok(())
}
