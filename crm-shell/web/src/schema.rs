//! JSON schemas, derived from the types of the requests and responses, and validation against them.

use schemars::generate::{Contract, SchemaSettings};
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

const REFERENCE: &str = "#/components/schemas/";

/// The schema of a type, with the named types that it refers to.
#[derive(Clone, Debug)]
pub struct Shape {
    pub schema: Value,
    pub named: Map<String, Value>,
}

/// Computes a shape. That is put off until a request needs it.
pub type Describe = fn() -> Shape;

/// Makes a schema digestible for generators of clients. They know no Rust number formats, and turn a choice of
/// documented constants into a union instead of an enumeration.
fn simplify(schema: &mut Schema) {
    schema.remove("format");
    if schema.get("default").is_some_and(|default| !default.is_boolean()) {
        schema.remove("default");
    }
    let Some(choices) = schema.get("oneOf").and_then(Value::as_array) else { return };
    let (mut words, mut text) = (Vec::new(), String::new());
    text.extend(schema.get("description").and_then(Value::as_str).map(|own| format!("{own}\n")));
    for choice in choices {
        match (choice["const"].as_str(), choice["enum"].as_array()) {
            (Some(word), _) => {
                words.push(Value::from(word));
                let meaning = choice["description"].as_str();
                text.extend(meaning.map(|meaning| format!("\n- `{word}`: {meaning}")));
            }
            (None, Some(several)) => words.extend(several.iter().cloned()),
            (None, None) => return,
        }
    }
    *schema = schemars::json_schema!({ "type": "string", "enum": words, "description": text });
}

impl Shape {
    fn new(contract: Contract, make: fn(&mut SchemaGenerator) -> Schema) -> Shape {
        let settings = SchemaSettings::draft2020_12().with(|settings| {
            settings.definitions_path = "/components/schemas".into();
            settings.contract = contract;
        });
        let mut generator = settings.with_transform(RecursiveTransform(simplify)).into_generator();
        let mut schema = make(&mut generator);
        generator.transforms_mut().for_each(|transform| transform.transform(&mut schema));
        Shape { schema: schema.into(), named: generator.take_definitions(true) }
    }

    /// What the server reads. A field with a default may be left out.
    pub fn request<T: JsonSchema>() -> Shape {
        Shape::new(Contract::Deserialize, SchemaGenerator::subschema_for::<T>)
    }

    /// The parameters of a query, which are the properties of the schema.
    pub fn query<T: JsonSchema>() -> Shape {
        Shape::new(Contract::Deserialize, T::json_schema)
    }

    /// What the server writes. A field is there, even if it is null, unless it is skipped.
    pub fn response<T: JsonSchema>() -> Shape {
        Shape::new(Contract::Serialize, SchemaGenerator::subschema_for::<T>)
    }

    /// The schema of a query parameter. It may be absent, but never null.
    pub fn parameter(&self, name: &str) -> Option<Value> {
        let mut schema = self.schema["properties"].get(name)?.clone();
        if let Some(kind) = schema["type"].get(0).cloned() {
            schema["type"] = kind;
        }
        match schema["anyOf"].get(0) {
            Some(first) => Some(
                json!({ "description": schema["description"].as_str().unwrap_or_default(), "$ref": first["$ref"] }),
            ),
            None => Some(schema),
        }
    }

    /// The named type that a schema refers to, or the schema itself.
    pub fn resolved<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let name = schema["$ref"].as_str().and_then(|path| path.strip_prefix(REFERENCE));
        name.and_then(|name| self.named.get(name)).unwrap_or(schema)
    }

    /// Checks a value; the error names the offending field, starting from `path`. Serde alone would also take an
    /// array for a structure. The JSON parser bounds the depth.
    pub fn validate(&self, value: &Value, path: &str) -> Result<(), String> {
        self.check(&self.schema, value, path)
    }

    fn check(&self, schema: &Value, value: &Value, path: &str) -> Result<(), String> {
        let schema = self.resolved(schema);
        if let Some(choices) = schema["anyOf"].as_array().or(schema["oneOf"].as_array()) {
            let outcomes = choices.iter().map(|choice| self.check(choice, value, path));
            outcomes.reduce(|first, next| next.or(first)).transpose()?;
        }
        if schema["enum"].as_array().is_some_and(|words| !words.contains(value)) {
            return Err(format!("{path}: expected one of {}", schema["enum"]));
        }
        if schema.get("const").is_some_and(|word| word != value) {
            return Err(format!("{path}: expected {}", schema["const"]));
        }
        let kinds = match schema.get("type") {
            Some(Value::Array(kinds)) => kinds.as_slice(),
            kind => kind.map_or(&[][..], std::slice::from_ref),
        };
        let mut kinds = kinds.iter().filter_map(Value::as_str).peekable();
        if let Some(&first) = kinds.peek()
            && !kinds.any(|kind| has_type(value, kind))
        {
            return Err(format!("{path}: expected a value of type {first}"));
        }
        match value {
            Value::Number(number) => {
                let bound = |name: &str| schema[name].as_f64().zip(number.as_f64());
                if let Some((least, _)) = bound("minimum").filter(|(least, n)| n < least) {
                    return Err(format!("{path}: expected at least {least}"));
                }
                match bound("maximum").filter(|(most, n)| n > most) {
                    Some((most, _)) => Err(format!("{path}: expected at most {most}")),
                    None => Ok(()),
                }
            }
            Value::Array(items) => items.iter().enumerate().try_for_each(|(at, item)| {
                self.check(&schema["items"], item, &format!("{path}[{at}]"))
            }),
            Value::Object(fields) => self.check_fields(schema, fields, path),
            _ => Ok(()),
        }
    }

    fn check_fields(
        &self,
        schema: &Value,
        fields: &Map<String, Value>,
        path: &str,
    ) -> Result<(), String> {
        let mut required =
            schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
        if let Some(missing) = required.find(|name| !fields.contains_key(*name)) {
            return Err(format!("{path}: the field {missing} is missing"));
        }
        fields.iter().try_for_each(|(name, field)| {
            match schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]) {
                Value::Bool(false) => Err(format!("{path}: unknown field {name}")),
                schema => self.check(schema, field, &format!("{path}.{name}")),
            }
        })
    }
}

fn has_type(value: &Value, kind: &str) -> bool {
    match value {
        Value::Null => kind == "null",
        Value::Bool(_) => kind == "boolean",
        Value::Number(number) => kind == "number" || kind == "integer" && !number.is_f64(),
        Value::String(_) => kind == "string",
        Value::Array(_) => kind == "array",
        Value::Object(_) => kind == "object",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::configuration::DraftRequest;

    #[test]
    fn errors_name_the_field() {
        let check = |value| Shape::request::<DraftRequest>().validate(&value, "body");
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
            (
                json!({ "revision": "1", "edits": [[]] }),
                "body.edits[0]: expected a value of type object",
            ),
        ] {
            assert_eq!(check(value), Err(error.into()));
        }
    }
}
