//! Where objects were defined in this session, so that a message about one can point at the word.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::Word;
use crate::check::{About, Finding};
use crate::message::{Place, Severity, Source};
use crate::vocabulary::SECTION_WORDS;

/// A word of a definition, and where it stands.
type Placed = (String, Place);

/// The word that is `about`, else one of which it is a part.
fn word_about<'a>(words: &'a [Placed], about: &str) -> Option<&'a Placed> {
    let exact = words.iter().find(|(word, _)| word == about);
    exact.or_else(|| {
        words.iter().find(|(word, _)| {
            word.split_once('=').is_some_and(|(n, v)| n == about || v == about)
                || word.split(':').any(|part| part == about)
                || word.strip_prefix('@') == Some(about)
        })
    })
}

/// The first pair of this name: `name=value`, `$id:name=value`, or without a value.
fn attribute<'a>(words: &'a [Placed], name: &str) -> Option<&'a Placed> {
    let named = |word: &str| {
        let key = word.split_once('=').map_or(word, |(key, _)| key);
        key == name || key.starts_with('$') && key.split_once(':').is_some_and(|(_, n)| n == name)
    };
    let pair = words.iter().find(|(word, _)| word.contains('=') && named(word));
    pair.or_else(|| words.iter().skip(2).find(|(word, _)| named(word)))
}

/// The words after the `at`-th `op`, up to the next section.
fn operation(words: &[Placed], at: usize) -> &[Placed] {
    let is_op = |index: &usize| words[*index].0.eq_ignore_ascii_case("op");
    let begin = (2..words.len()).filter(is_op).nth(at).map(|index| index + 1);
    let op = begin.and_then(|begin| words.get(begin..)).unwrap_or_default();
    let end = op.iter().position(|(word, _)| SECTION_WORDS.contains(&word.as_str()));
    &op[..end.unwrap_or(op.len())]
}

/// The words that defined each object, by its name.
#[derive(Debug, Default)]
pub struct Definitions(BTreeMap<String, Vec<Placed>>);

impl Definitions {
    /// An object was defined, perhaps anew.
    pub fn remember(&mut self, id: &str, words: &[Word], source: &Rc<Source>) {
        let place = |w: &Word| Place { source: source.clone(), span: w.span.clone() };
        self.0.insert(id.to_string(), words.iter().map(|w| (w.text.clone(), place(w))).collect());
    }

    /// Makes a finding an error if it [needs `op_params`](Finding::needs_op_params), and was typed without.
    pub fn judge(&self, id: &str, finding: &mut Finding) {
        if finding.needs_op_params
            && let Some(About::Operation { at, attribute: name }) = &finding.about
            && self.0.get(id).is_some_and(|words| attribute(operation(words, *at), name).is_some())
        {
            (finding.severity, finding.blocks) = (Severity::Error, true);
        }
    }

    /// Where the definition of an object says what a finding is about; else its name.
    pub fn place_of(&self, id: &str, about: Option<&About>) -> Option<Place> {
        let words = self.0.get(id)?;
        let found = match about? {
            About::Word(about) => word_about(words, about),
            About::Attribute(name) => attribute(words, name),
            About::Operation { at, attribute: name } => {
                let op = operation(words, *at);
                attribute(op, name).or(op.first())
            }
        };
        // In a set of properties, the second word is another pair and not the name.
        let name = words.get(1).filter(|(word, _)| !word.contains('='));
        found.or(name).map(|(_, place)| place.clone())
    }
}
