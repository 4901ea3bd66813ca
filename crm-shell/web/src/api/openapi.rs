//! The OpenAPI document, generated from the routes and the declared types.

use serde_json::{Value, json};

use super::{Class, ROUTES, Route};
use crate::schema::{self, SCHEMAS};

pub fn document() -> Value {
    let mut paths = json!({});
    for route in ROUTES {
        paths[route.path][route.method.to_lowercase()] = operation(route);
    }
    json!({
        "openapi": "3.1.0",
        "info": { "title": "crm", "version": env!("CARGO_PKG_VERSION"), "description": "The API of 'crm web'." },
        "paths": paths,
        "security": [{ "token": [] }],
        "components": {
            "schemas": *SCHEMAS,
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    })
}

fn content(description: &str, media_type: &str, kind: &str) -> Value {
    json!({ "description": description, "content": { media_type: { "schema": schema::of(kind) } } })
}

fn operation(route: &Route) -> Value {
    const JSON: &str = "application/json";
    let in_path =
        route.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let in_path = in_path.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": schema::of("string") }));
    let in_query = route
        .query
        .iter()
        .map(|(name, kind)| json!({ "name": name, "in": "query", "schema": schema::of(kind) }));
    let media_type = if route.class == Class::Stream { "text/event-stream" } else { JSON };
    let mut responses = json!({ "200": content("Success", media_type, route.response) });
    let (has_body, is_private) = (route.request.is_some(), route.class != Class::Public);
    for (status, applies, description) in [
        ("400", true, "The request does not match this document"),
        ("401", is_private, "The credentials are missing, wrong or expired"),
        ("403", is_private, "The ACLs or the kind of credential do not allow the request"),
        ("404", true, "Something that the request names does not exist"),
        ("408", has_body, "The body did not arrive in time"),
        ("409", has_body, "The request conflicts with a newer revision or an existing name"),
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
            responses[status] = content(description, JSON, "Failure");
        }
    }
    if route.response == "Health" {
        responses["503"] = content("Not healthy, or the server is busy", JSON, "Health | Failure");
    }
    let words = route.path.trim_start_matches("/api/v1").split(|c: char| !c.is_ascii_alphabetic());
    let id = words
        .filter(|word| !word.is_empty())
        .fold(route.method.to_lowercase(), |id, word| id + "_" + word);
    let mut operation = json!({
        "operationId": id,
        "summary": route.summary,
        "parameters": in_path.chain(in_query).collect::<Vec<_>>(),
        "responses": responses,
    });
    if let Some(kind) = route.request {
        operation["requestBody"] =
            json!({ "required": true, "content": { JSON: { "schema": schema::of(kind) } } });
    }
    if route.class.is_public() {
        operation["security"] = json!([]);
    }
    operation
}
