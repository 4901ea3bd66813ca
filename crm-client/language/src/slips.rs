//! Typing errors that the grammar accepts, but that give a value which was hardly intended.

use std::ops::Range;

use crm_core::cib::Element;
use crm_core::scalar::secret::is_secret_name;

use crate::token::Word;

/// A warning about a word.
pub struct Slip {
    pub span: Range<usize>,
    pub text: String,
    pub help: &'static str,
}

/// The values that begin with a typographic quotation mark, as after copying from a word processor.
pub fn typographic_quotes(words: &[Word]) -> impl Iterator<Item = Slip> {
    words.iter().filter(|word| !word.quoted).filter_map(|word| {
        let (name, value) = word.text.split_once('=')?;
        let mark = value.chars().next().filter(|first| "“”„‘’‚«»".contains(*first))?;
        Some(Slip {
            span: word.span.clone(),
            text: format!("the value of {name} begins with {mark}, which does not quote it"),
            help: "replace the typographic quotes with \"; to keep them, put \" around the whole value",
        })
    })
}

/// A word that a space has separated from the name of a secret, as in `password= VALUE`.
pub struct Detached<'a> {
    pub name: &'a str,
    pub word: &'a Word,
}

/// All words that may be such a value.
pub fn detached(words: &[Word]) -> impl Iterator<Item = Detached<'_>> {
    words.iter().zip(words.iter().skip(1)).filter_map(|(before, word)| {
        let name = before.text.strip_suffix('=').filter(|name| !name.contains('='))?;
        let is_assignment = word.text.trim_end_matches('=').contains('=');
        let is_value = !before.quoted && is_secret_name(name) && !is_assignment;
        is_value.then_some(Detached { name, word })
    })
}

impl Detached<'_> {
    pub fn slip(&self) -> Slip {
        Slip {
            span: self.word.span.clone(),
            text: format!("{} is empty, because a space follows its '='", self.name),
            help: "remove the space",
        }
    }

    /// Renames the pair that was made of the word, so that no message or listing repeats it. False if there is none.
    pub fn conceal(&self, element: &mut Element) -> bool {
        let name = element.attr("name").filter(|_| element.name() == "nvpair");
        let is_word = name.is_some_and(|name| match element.attr("value") {
            None => name == self.word.text,
            // Base64 ends with '=', whereas a single one is an empty parameter.
            Some(value) => value == "=" && self.word.text == format!("{name}=="),
        });
        if is_word {
            element.set_attr("name", format!("word-after-{}", self.name));
        }
        is_word || element.children_mut().any(|child| self.conceal(child))
    }
}
