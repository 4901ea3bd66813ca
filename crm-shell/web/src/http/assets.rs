//! The page and the files that it loads, all compiled into the executable.

use std::sync::LazyLock;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, header};
use axum::response::Response;
use horrorshow::helper::doctype;
use horrorshow::html;

use super::{response, set};
use crate::app::App;
use crate::auth::digest;

macro_rules! assets {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../../assets/", $name)))),*] };
}

/// The name and content of every file in `assets`.
const ASSETS: &[(&str, &str)] = assets![
    "console.css" "icon.svg" "main.js" "api.js" "dom.js" "widgets.js" "live.js" "login.js" "graph.js" "preview.js"
    "actions.js" "overview.js" "demo.js" "resources.js" "nodes.js" "remote.js" "draft.js" "configuration.js" "editor.js"
    "fields.js" "forms.js" "constraints.js" "wizards.js" "revisions.js" "what-if.js" "timeline.js" "stacks.js"
    "clusters.js" "tokens.js" "assessment.js"
    "rights.js" "instances.js" "problems.js" "matrix.js" "fence.js" "output.js" "relations.js" "statements.js" "periods.js"
    "bundles.js" "events.js" "incident.js" "incidents.js" "outages.js" "report.js" "services.js"
];

/// Changes whenever an asset does.
static ETAG: LazyLock<String> = LazyLock::new(|| {
    let digests: String = ASSETS.iter().map(|(_, content)| digest(content)).collect();
    format!("\"{:.16}\"", digest(digests))
});

/// The HTML document. It has no data of the cluster, since it is served before the login.
fn page(app: &App) -> String {
    let scripts = || ASSETS.iter().map(|(name, _)| name).filter(|name| name.ends_with(".js"));
    let document = html! {
        : doctype::HTML;
        html(lang = "en") {
            head {
                meta(charset = "utf-8");
                meta(name = "viewport", content = "width=device-width, initial-scale=1");
                title : "crm";
                link(rel = "icon", href = "/assets/icon.svg");
                link(rel = "stylesheet", href = "/assets/console.css");
                @ for script in scripts() {
                    link(rel = "modulepreload", href = format_args!("/assets/{script}"));
                }
                script(type = "module", src = "/assets/main.js") {}
            }
            body(data-passwords = app.has_passwords.to_string()) {
                noscript : "The console needs JavaScript. The API is described at /api/v1/openapi.json.";
            }
        }
    };
    document.to_string()
}

pub fn serve(app: &App, request: &Parts) -> Option<Response> {
    if request.method != Method::GET && request.method != Method::HEAD {
        return None;
    }
    if request.uri.path() == "/" {
        return Some(response(StatusCode::OK, "text/html; charset=utf-8", page(app).into()));
    }
    let wanted = request.uri.path().strip_prefix("/assets/")?;
    let (name, content) = ASSETS.iter().find(|(name, _)| *name == wanted)?;
    let content_type = match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let mut response =
        match request.headers.get(header::IF_NONE_MATCH).is_some_and(|tag| *tag == *ETAG) {
            true => response(StatusCode::NOT_MODIFIED, content_type, Body::empty()),
            false => response(StatusCode::OK, content_type, Body::from(*content)),
        };
    set(&mut response, "cache-control", "no-cache");
    set(&mut response, "etag", &ETAG);
    Some(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_is_served_and_none_parses_markup() {
        let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/assets")).unwrap();
        assert_eq!(files.count(), ASSETS.len());
        for (name, content) in ASSETS {
            for sink in
                ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "DOMParser"]
            {
                assert!(!content.contains(sink), "{name} uses {sink}");
            }
        }
    }
}
