//! A configuration whose secrets are replaced with references, for files under version control.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::redact::{declared, secret_parts};
use crm_core::scalar::secret::{STORED, replace};

use crate::Style;
use crate::configuration::Configuration;
use crate::draft::visit_values;
use crate::secrets::name;
use crate::written::{self, Form, Secret};

/// The places of a declared reference and of a new variable in a value. No document can contain these characters.
const DECLARED: char = '\0';
const NEW: char = '\u{1}';

/// A configuration without secrets.
pub struct Export {
    /// Its values are in their written form.
    pub configuration: Configuration,
    /// The environment variables that it refers to.
    pub variables: BTreeSet<String>,
}

impl Export {
    /// Replaces the declared secrets, and those that `hidden` selects.
    pub fn new(mut configuration: Configuration, hidden: &[String]) -> Export {
        let mut variables = BTreeSet::new();
        for pair in configuration.root().descendants() {
            let declaration = written::declaration(pair).unwrap_or_default();
            _ = written::substitute(&declaration, |secret| {
                if let Secret::Variable(name) = secret {
                    variables.insert(name.to_string());
                }
                Ok(String::new())
            });
        }

        configuration.edit(|root| {
            visit_values(root, "", &mut |pair, object| {
                let variable = || Secret::new_variable(object, name(pair), &mut variables);
                if let Some(value) = with_references(pair, hidden, variable) {
                    pair.set_attr("value", value);
                }
            });
            written::write(root, Form::Verbatim);
        });
        Export { configuration, variables }
    }

    /// The style in which its objects are printed.
    pub fn style(&self) -> Style {
        Style { ids: true, verbatim: true, ..self.configuration.style() }
    }
}

/// The written form of a value. A declaration may have further secrets beside its references.
fn with_references(
    pair: &Element,
    hidden: &[String],
    mut variable: impl FnMut() -> String,
) -> Option<String> {
    let value = pair.attr("value").filter(|value| ![STORED, ""].contains(value))?;

    let mut references = Vec::new();
    let mut outline = pair.clone();
    let declared_outline = written::declaration(pair).and_then(|declaration| {
        let note = |secret: Secret<'_>| {
            references.push(secret.to_string());
            Ok(DECLARED.to_string())
        };
        written::substitute(&declaration, note).ok()
    });
    if let Some(text) = &declared_outline {
        outline.set_attr("value", text);
        declared::mark(&mut outline, None);
    }

    let text = declared_outline.as_deref().unwrap_or(value);
    let mut secrets = secret_parts(&outline, hidden);
    secrets.retain(|part| !text[part.clone()].contains(DECLARED));
    let text = replace(text, &secrets, || NEW.to_string());

    let mut references = references.into_iter();
    let mut out = String::new();
    for piece in text.split_inclusive([DECLARED, NEW]) {
        let literal = piece.trim_end_matches([DECLARED, NEW]);
        out.push_str(&written::escape(literal));
        if literal.len() < piece.len() {
            // Dollar signs before a reference are doubled too.
            out.push_str(&literal[literal.trim_end_matches('$').len()..]);
            out.extend(if piece.ends_with(NEW) { Some(variable()) } else { references.next() });
        }
    }
    Some(out)
}
