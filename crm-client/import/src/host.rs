//! A machine with given files, for tests.

use crm_text::Text;

use crate::account::Concern;
use crate::{Elsewhere, Import, Input, Machine, Options, Program, translate};

/// Paths with their contents.
pub struct Host<'a>(pub &'a [(&'a str, &'a str)]);

impl Machine for Host<'_> {
    fn read(&self, path: &str) -> Option<String> {
        self.0.iter().find(|(own, _)| *own == path).map(|(_, text)| (*text).to_owned())
    }
    fn list(&self, directory: &str) -> Option<Vec<String>> {
        let paths = self.0.iter().map(|(path, _)| (*path).to_owned());
        Some(paths.filter(|path| path.starts_with(directory)).collect())
    }
    fn absolute(&self, path: &str) -> String {
        Elsewhere.absolute(path)
    }
    fn program(&self, name: &str) -> Program {
        Elsewhere.program(name)
    }
    fn has_user(&self, name: &str) -> bool {
        Elsewhere.has_user(name)
    }
    fn has_unit(&self, name: &str) -> bool {
        Elsewhere.has_unit(name)
    }
}

impl Host<'_> {
    pub fn import(&self, texts: &[&str]) -> Import {
        let input = |(number, text): (usize, &&str)| Input {
            name: format!("file{number}"),
            host: None,
            text: Text::decode(text.as_bytes()).unwrap(),
        };
        let inputs: Vec<_> = texts.iter().enumerate().map(input).collect();
        translate(&inputs, &Options { local: "n1".into(), ..Options::default() }, self).unwrap()
    }
}

/// cluster.conf and the configuration, on one line.
pub fn text(import: &Import) -> String {
    let all = import.cluster.render() + &import.config.render().replace("\\\n", " ");
    all.split_whitespace().collect::<Vec<_>>().join(" ") + " "
}

#[track_caller]
pub fn assert_has(import: &Import, parts: &[&str]) {
    let text = text(import);
    parts.iter().for_each(|part| assert!(text.contains(part), "{part} is not in {text}"));
}

/// The concerns for which `--apply` refuses.
pub fn obstacles(import: &Import) -> Vec<Concern> {
    let all = import.account.differences.iter().map(|it| it.concern);
    all.filter(|concern| *concern != Concern::Behaviour).collect()
}
