//! The OpenAPI document, generated from the routes and the types of their handlers.

use std::sync::LazyLock;

use axum::body::Bytes;
use serde_json::{Map, Value, json};

use super::route::{Archive, Media};
use super::{Call, Class, Json, ROUTES, Route};
use crate::error::{Failure, Result};
use crate::schema::Shape;

const JSON: &str = "application/json";

pub static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    let mut named = Shape::response::<Failure>().named;
    let mut paths = json!({});
    for route in ROUTES.iter() {
        paths[route.path][route.method.to_lowercase()] = operation(route, &mut named);
    }
    json!({
        "openapi": "3.1.0",
        "info": { "title": "crm", "version": env!("CARGO_PKG_VERSION"), "description": "The API of 'crm web'." },
        "paths": paths,
        "security": [{ "token": [] }],
        "components": {
            "schemas": named,
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    })
});

pub fn serve(_: &Call) -> Result<Json<Value>> {
    static TEXT: LazyLock<Bytes> = LazyLock::new(|| DOCUMENT.to_string().into());
    Ok(Json::rendered(TEXT.clone()))
}

fn content(description: &str, media_type: &str, schema: &Value) -> Value {
    json!({ "description": description, "content": { media_type: { "schema": schema } } })
}

fn success(route: &Route, schema: &Value) -> Value {
    let media_type = route.media.content_type().split(';').next().unwrap_or(JSON);
    match route.media {
        _ if route.class == Class::Stream => content("Success", "text/event-stream", schema),
        Media::Json | Media::Markdown => content("Success", media_type, schema),
        Media::Archive => {
            let bytes = json!({ "type": "string", "format": "binary" });
            let mut response = content("A tar archive, compressed with gzip", media_type, &bytes);
            response["headers"][Archive::MISSING] = json!({
                "description": "How many parts could not be collected. The archive's report.txt lists them.",
                "schema": { "type": "integer" },
            });
            response
        }
    }
}

fn parameters(route: &Route) -> Vec<Value> {
    let in_path =
        route.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let in_path = in_path.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } }));
    let query = route.query.get();
    let in_query = query.schema["properties"].as_object().into_iter().flat_map(Map::keys);
    let in_query = in_query
        .map(|name| json!({ "name": name, "in": "query", "schema": query.parameter(name) }));
    in_path.chain(in_query).collect()
}

/// Describes a route, and adds the types that it refers to to `named`.
fn operation(route: &Route, named: &mut Map<String, Value>) -> Value {
    let (request, response) = (route.request.as_ref().map(|lazy| lazy.get()), (route.response)());
    for shape in [route.query.get(), &response].into_iter().chain(request) {
        named.extend(shape.named.clone());
    }
    let mut responses = json!({ "200": success(route, &response.schema) });
    let failure = json!({ "$ref": "#/components/schemas/Failure" });
    let (has_body, is_private) =
        (route.request.is_some(), !matches!(route.class, Class::Public | Class::Health));
    for (status, applies, description) in [
        ("400", true, "The request does not match this document"),
        ("401", is_private, "The credentials are missing, wrong or expired"),
        ("403", is_private, "The ACLs or the kind of credential do not allow the request"),
        ("404", true, "Something that the request names does not exist"),
        ("408", has_body, "The body did not arrive in time"),
        (
            "409",
            has_body || route.class == Class::Write,
            "The request conflicts with a newer revision or an existing name",
        ),
        ("413", has_body, "The body is too large"),
        ("415", has_body, "The body is not JSON"),
        ("422", is_private, "The cluster refused the request, or the checks found errors"),
        (
            "429",
            matches!(route.class, Class::Login | Class::Stream),
            "Too many failed logins or open streams",
        ),
        ("503", true, "The daemon is unavailable, or the server is busy"),
    ] {
        if applies {
            responses[status] = content(description, JSON, &failure);
        }
    }
    if route.path.ends_with("/health") {
        let either = json!({ "anyOf": [response.schema, failure] });
        responses["503"] = content("Not healthy, or the server is busy", JSON, &either);
    }
    let words = route.path.trim_start_matches("/api/v1").split(|c: char| !c.is_ascii_alphabetic());
    let id = words
        .filter(|word| !word.is_empty())
        .fold(route.method.to_lowercase(), |id, word| id + "_" + word);
    let mut operation = json!({
        "operationId": id,
        "summary": route.summary,
        "parameters": parameters(route),
        "responses": responses,
    });
    if let Some(request) = request {
        operation["requestBody"] =
            json!({ "required": true, "content": { JSON: { "schema": request.schema } } });
    }
    if route.class.is_public() {
        operation["security"] = json!([]);
    }
    operation
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The document has one schema for each name, and a generated client one class.
    #[test]
    fn a_name_means_one_type_in_all_requests_and_responses() {
        for route in ROUTES.iter() {
            let (request, response) = (route.request.as_ref().map(|l| l.get()), (route.response)());
            let shapes = [route.query.get(), &response].into_iter().chain(request);
            for (name, schema) in shapes.flat_map(|shape| &shape.named) {
                assert_eq!(&DOCUMENT["components"]["schemas"][name], schema, "{name}");
                assert!(!name.ends_with(|c: char| c.is_ascii_digit()), "{name} names two types");
            }
        }
    }
}
