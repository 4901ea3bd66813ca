//! A route ties a path to a handler. The handler's signature is its contract: the types of the query, the body and
//! the response give the validation and the OpenAPI document.

use std::marker::PhantomData;
use std::sync::OnceLock;

use axum::body::Bytes;
use axum::http::StatusCode;
use percent_encoding::percent_decode_str;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{Call, Class};
use crate::error::{Error, Result};
use crate::schema::{Describe, Shape};

/// A response as it is sent.
pub struct Reply {
    pub status: StatusCode,
    pub body: Bytes,
    pub headers: Vec<(&'static str, String)>,
}

impl Reply {
    fn new(body: impl Into<Bytes>) -> Reply {
        Reply { status: StatusCode::OK, body: body.into(), headers: Vec::new() }
    }
}

/// The format of a successful response. A failure is always JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Media {
    Json,
    Markdown,
    Archive,
}

impl Media {
    pub fn content_type(self) -> &'static str {
        match self {
            Media::Json => "application/json",
            Media::Markdown => "text/markdown; charset=utf-8",
            // Generators of clients know no more specific type.
            Media::Archive => "application/octet-stream",
        }
    }
}

/// A response in Markdown.
pub struct Markdown(pub String);

/// A file to download.
pub struct Archive {
    /// Only characters that need no quoting in a header.
    pub name: String,
    pub content: Vec<u8>,
    /// How many parts could not be collected.
    pub missing: usize,
}

impl Archive {
    /// The header that has `missing`.
    pub const MISSING: &str = "crm-missing-parts";
}

/// A response of the type `T` that has a status or a cookie of its own, or is already serialized.
pub struct Json<T>(Reply, PhantomData<T>);

impl<T: Serialize> Json<T> {
    pub fn new(body: &T) -> Result<Json<T>> {
        Ok(Json::rendered(serde_json::to_vec(body)?.into()))
    }

    /// `body` is a serialized `T`.
    pub fn rendered(body: Bytes) -> Json<T> {
        Json(Reply::new(body), PhantomData)
    }

    pub fn status(self, status: StatusCode) -> Json<T> {
        Json(Reply { status, ..self.0 }, PhantomData)
    }

    pub fn cookie(mut self, cookie: String) -> Json<T> {
        self.0.headers.push(("set-cookie", cookie));
        self
    }
}

/// What a handler can return.
pub trait Response: 'static {
    type Body: JsonSchema;
    const MEDIA: Media = Media::Json;

    fn into_reply(self) -> Result<Reply>;
}

impl<T: Serialize + JsonSchema + 'static> Response for T {
    type Body = T;

    fn into_reply(self) -> Result<Reply> {
        Ok(Json::new(&self)?.0)
    }
}

impl<T: JsonSchema + 'static> Response for Json<T> {
    type Body = T;

    fn into_reply(self) -> Result<Reply> {
        Ok(self.0)
    }
}

impl Response for Markdown {
    type Body = String;
    const MEDIA: Media = Media::Markdown;

    fn into_reply(self) -> Result<Reply> {
        Ok(Reply::new(self.0))
    }
}

impl Response for Archive {
    type Body = String;
    const MEDIA: Media = Media::Archive;

    fn into_reply(self) -> Result<Reply> {
        let headers = vec![
            ("content-disposition", format!("attachment; filename=\"{}\"", self.name)),
            (Archive::MISSING, self.missing.to_string()),
        ];
        Ok(Reply { headers, ..Reply::new(self.content) })
    }
}

/// What a handler can take as its query or body.
pub trait Input: DeserializeOwned + JsonSchema + 'static {}

impl<T: DeserializeOwned + JsonSchema + 'static> Input for T {}

#[derive(Deserialize, JsonSchema)]
struct NoQuery {}

/// A shape that is computed when it is first needed.
pub struct Lazy(Describe, OnceLock<Shape>);

impl Lazy {
    fn new(describe: Describe) -> Lazy {
        Lazy(describe, OnceLock::new())
    }

    pub fn get(&self) -> &Shape {
        self.1.get_or_init(self.0)
    }
}

/// Takes the valid query and body.
type Handler = Box<dyn Fn(&Call, Value, Value) -> Result<Reply> + Send + Sync>;

/// An operation.
pub struct Route {
    pub method: &'static str,
    pub path: &'static str,
    pub class: Class,
    pub query: Lazy,
    pub request: Option<Lazy>,
    pub response: Describe,
    pub media: Media,
    /// Pages of other origins may call it.
    pub cross_origin: bool,
    pub summary: &'static str,
    handler: Handler,
}

fn bad_request(cause: impl ToString) -> Error {
    Error::new(StatusCode::BAD_REQUEST, cause.to_string())
}

fn read<T: Input>(value: Value) -> Result<T> {
    serde_json::from_value(value).map_err(bad_request)
}

/// A GET. Like every route it needs a login and changes nothing, until [`Route::class`] says otherwise.
pub fn get<R: Response>(
    path: &'static str,
    handler: fn(&Call) -> Result<R>,
    summary: &'static str,
) -> Route {
    Route::new::<NoQuery, R>(path, summary, Box::new(move |call, _, _| handler(call)?.into_reply()))
}

/// A GET with a query.
pub fn query<Q: Input, R: Response>(
    path: &'static str,
    handler: fn(&Call, Q) -> Result<R>,
    summary: &'static str,
) -> Route {
    let handler = move |call: &Call, query, _| handler(call, read(query)?)?.into_reply();
    Route::new::<Q, R>(path, summary, Box::new(handler))
}

pub fn post<B: Input, R: Response>(
    path: &'static str,
    handler: fn(&Call, B) -> Result<R>,
    summary: &'static str,
) -> Route {
    let handler = move |call: &Call, _, body| handler(call, read(body)?)?.into_reply();
    let request = Some(Lazy::new(Shape::request::<B>));
    Route { method: "POST", request, ..Route::new::<NoQuery, R>(path, summary, Box::new(handler)) }
}

pub fn delete<R: Response>(
    path: &'static str,
    handler: fn(&Call) -> Result<R>,
    summary: &'static str,
) -> Route {
    Route { method: "DELETE", ..get(path, handler, summary) }
}

/// A request with a query and a body that changes the cluster.
pub fn change<Q: Input, B: Input, R: Response>(
    method: &'static str,
    path: &'static str,
    handler: fn(&Call, Q, B) -> Result<R>,
    summary: &'static str,
) -> Route {
    let handler =
        move |call: &Call, query, body| handler(call, read(query)?, read(body)?)?.into_reply();
    let request = Some(Lazy::new(Shape::request::<B>));
    Route {
        method,
        request,
        class: Class::Write,
        ..Route::new::<Q, R>(path, summary, Box::new(handler))
    }
}

/// A DELETE with a query that changes the cluster.
pub fn remove<Q: Input, R: Response>(
    path: &'static str,
    handler: fn(&Call, Q) -> Result<R>,
    summary: &'static str,
) -> Route {
    Route { method: "DELETE", class: Class::Write, ..query(path, handler, summary) }
}

impl Route {
    fn new<Q: Input, R: Response>(
        path: &'static str,
        summary: &'static str,
        handler: Handler,
    ) -> Route {
        Route {
            method: "GET",
            path,
            class: Class::Read,
            query: Lazy::new(Shape::query::<Q>),
            request: None,
            response: Shape::response::<R::Body>,
            media: R::MEDIA,
            cross_origin: false,
            summary,
            handler,
        }
    }

    pub fn class(self, class: Class) -> Route {
        Route { class, ..self }
    }

    pub fn cross_origin(self) -> Route {
        Route { cross_origin: true, ..self }
    }

    /// Validates the query string and the body, and calls the handler.
    pub fn run(&self, call: &Call, query: &str, body: &[u8]) -> Result<Reply> {
        let query = self.read_query(query).map_err(bad_request)?;
        let mut value = Value::Null;
        if let Some(request) = &self.request {
            value = serde_json::from_slice(body)
                .map_err(|e| bad_request(format!("the body is not JSON: {e}")))?;
            request.get().validate(&value, "body").map_err(bad_request)?;
        }
        (self.handler)(call, query, value)
    }

    fn read_query(&self, query: &str) -> std::result::Result<Value, String> {
        let (shape, mut all) = (self.query.get(), Map::new());
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, text) = pair.split_once('=').unwrap_or((pair, ""));
            let text = text.replace('+', " ");
            let text = percent_decode_str(&text).decode_utf8_lossy();
            let schema =
                shape.parameter(name).ok_or_else(|| format!("unknown query parameter {name}"))?;
            let schema = shape.resolved(&schema);
            let typed = match schema["type"].as_str() {
                Some("integer") => text.parse::<u64>().ok().map(Value::from),
                Some("boolean") => text.parse::<bool>().ok().map(Value::from),
                // Pacemaker capitalizes the names of roles.
                _ => schema.get("enum").map(|_| text.to_ascii_lowercase().into()),
            };
            if all.insert(name.into(), typed.unwrap_or_else(|| text.into())).is_some() {
                return Err(format!("the query parameter {name} is repeated"));
            }
        }
        let all = Value::Object(all);
        shape.validate(&all, "query").map(|()| all)
    }
}
