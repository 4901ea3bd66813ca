//! JSON schemas, compiled from the TypeScript declarations in `api.d.ts`, and validation against them.

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

const DECLARATIONS: &str = include_str!("../api.d.ts");
const REFERENCE: &str = "#/components/schemas/";

/// The schema of every declared type. A unit test checks that the file is read without an error.
pub static SCHEMAS: LazyLock<Map<String, Value>> =
    LazyLock::new(|| Parser::new(DECLARATIONS).declarations().unwrap_or_default());

/// The schema of a type expression such as `Token[]`.
pub fn of(expression: &str) -> Value {
    Parser::new(expression).union().unwrap_or_default()
}

struct Parser<'a> {
    rest: &'a str,
    /// The last documentation comment.
    comment: Option<String>,
}

impl<'a> Parser<'a> {
    fn new(rest: &'a str) -> Parser<'a> {
        Parser { rest, comment: None }
    }

    fn skip_comments(&mut self) {
        loop {
            self.rest = self.rest.trim_start();
            if let Some((text, rest)) =
                self.rest.strip_prefix("/**").and_then(|r| r.split_once("*/"))
            {
                let words: Vec<&str> =
                    text.split_whitespace().filter(|word| *word != "*").collect();
                (self.comment, self.rest) = (Some(words.join(" ")), rest);
            } else if self.rest.starts_with("//") {
                self.rest = self.rest.split_once('\n').map_or("", |(_, rest)| rest);
            } else {
                return;
            }
        }
    }

    fn eat(&mut self, token: &str) -> bool {
        self.skip_comments();
        self.rest.strip_prefix(token).inspect(|rest| self.rest = rest).is_some()
    }

    fn expect(&mut self, token: &str) -> Result<(), String> {
        self.eat(token)
            .then_some(())
            .ok_or_else(|| format!("expected {token} at {:.40}", self.rest))
    }

    fn word(&mut self) -> Result<&'a str, String> {
        self.skip_comments();
        let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
        let word;
        (word, self.rest) =
            self.rest.split_at(self.rest.find(|c| !is_part(c)).unwrap_or(self.rest.len()));
        if word.is_empty() {
            Err(format!("expected a name at {:.40}", self.rest))
        } else {
            Ok(word)
        }
    }

    fn declarations(&mut self) -> Result<Map<String, Value>, String> {
        let mut all = Map::new();
        while self.eat("type ") {
            let (comment, name) = (self.comment.take(), self.word()?);
            self.expect("=")?;
            let mut schema = self.union()?;
            self.expect(";")?;
            if name == "Count" {
                schema = json!({ "type": "integer", "minimum": 0 });
            } else if name.ends_with("Request") {
                schema["additionalProperties"] = false.into();
            }
            if let Some(comment) = comment {
                schema["description"] = comment.into();
            }
            all.insert(name.into(), schema);
        }
        if self.rest.is_empty() { Ok(all) } else { Err(format!("unexpected {:.40}", self.rest)) }
    }

    fn union(&mut self) -> Result<Value, String> {
        self.eat("|");
        let mut choices = vec![self.array()?];
        while self.eat("|") {
            choices.push(self.array()?);
        }
        let literals: Option<Vec<&Value>> = choices.iter().map(|c| c.get("const")).collect();
        Ok(match (literals, choices.as_slice()) {
            (Some(words), _) => json!({ "type": "string", "enum": words }),
            (None, [only]) => only.clone(),
            (None, _) => json!({ "anyOf": choices }),
        })
    }

    fn array(&mut self) -> Result<Value, String> {
        let item = self.single()?;
        Ok(if self.eat("[]") { json!({ "type": "array", "items": item }) } else { item })
    }

    fn single(&mut self) -> Result<Value, String> {
        if self.eat("\"") {
            let literal = self.word()?;
            return self.expect("\"").map(|()| json!({ "const": literal }));
        }
        if self.eat("{") {
            return self.object();
        }
        if self.eat("Record<string,") {
            let values = self.union()?;
            return self
                .expect(">")
                .map(|()| json!({ "type": "object", "additionalProperties": values }));
        }
        Ok(match self.word()? {
            "unknown" => json!({}),
            name @ ("string" | "number" | "boolean" | "null") => json!({ "type": name }),
            name => json!({ "$ref": format!("{REFERENCE}{name}") }),
        })
    }

    fn object(&mut self) -> Result<Value, String> {
        let (mut properties, mut required) = (Map::new(), Vec::new());
        while !self.eat("}") {
            let name = self.word()?;
            if !self.eat("?") {
                required.push(name);
            }
            self.expect(":")?;
            properties.insert(name.into(), self.union()?);
            self.eat(";");
        }
        Ok(json!({ "type": "object", "properties": properties, "required": required }))
    }
}

/// Checks a value; the error names the offending field, starting from `path`. The JSON parser bounds the depth.
pub fn validate(schema: &Value, value: &Value, path: &str) -> Result<(), String> {
    if let Some(name) = schema["$ref"].as_str().and_then(|r| r.strip_prefix(REFERENCE)) {
        let named = SCHEMAS.get(name).ok_or_else(|| format!("{path}: unknown type {name}"))?;
        return validate(named, value, path);
    }
    if let Some(choices) = schema["anyOf"].as_array() {
        let outcomes = choices.iter().map(|choice| validate(choice, value, path));
        return outcomes.reduce(|first, next| next.or(first)).unwrap_or(Ok(()));
    }
    if schema["enum"].as_array().is_some_and(|words| !words.contains(value)) {
        return Err(format!("{path}: expected one of {}", schema["enum"]));
    }
    match (schema["type"].as_str(), value) {
        (None, _)
        | (Some("null"), Value::Null)
        | (Some("string"), Value::String(_))
        | (Some("number"), Value::Number(_))
        | (Some("boolean"), Value::Bool(_)) => Ok(()),
        (Some("integer"), _) if value.is_u64() => Ok(()),
        (Some("array"), Value::Array(items)) => (0..)
            .zip(items)
            .try_for_each(|(at, item)| validate(&schema["items"], item, &format!("{path}[{at}]"))),
        (Some("object"), Value::Object(fields)) => {
            let mut required =
                schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            if let Some(missing) = required.find(|name| !fields.contains_key(*name)) {
                return Err(format!("{path}: the field {missing} is missing"));
            }
            fields.iter().try_for_each(|(name, field)| {
                match schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]) {
                    Value::Bool(false) => Err(format!("{path}: unknown field {name}")),
                    schema => validate(schema, field, &format!("{path}.{name}")),
                }
            })
        }
        (Some(kind), _) => Err(format!("{path}: expected a value of type {kind}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_declarations_are_read_and_their_references_exist() {
        let all = Parser::new(DECLARATIONS).declarations().unwrap();
        let text = crate::api::openapi::document().to_string();
        for reference in text.split(REFERENCE).skip(1) {
            let name = reference.split('"').next().unwrap();
            assert!(all.contains_key(name), "{name}");
        }
    }

    #[test]
    fn errors_name_the_field() {
        let check = |value| validate(&of("DraftRequest"), &value, "body");
        assert_eq!(check(json!({ "revision": "1", "edits": [{ "text": "" }] })), Ok(()));
        for (value, error) in [
            (json!({ "edits": [] }), "body: the field revision is missing"),
            (
                json!({ "revision": 1, "edits": [] }),
                "body.revision: expected a value of type string",
            ),
            (
                json!({ "revision": "1", "edits": [{ "txt": "" }] }),
                "body.edits[0]: unknown field txt",
            ),
        ] {
            assert_eq!(check(value), Err(error.into()));
        }
    }
}
