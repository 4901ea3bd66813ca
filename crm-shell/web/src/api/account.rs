//! Logging in and out, and API tokens.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Call, Done, Json};
use crate::app::App;
use crate::auth::sessions::LIFETIME;
use crate::auth::tokens::{Created, Listed, Wanted};
use crate::auth::{Identity, Login, Proof};
use crate::broker::{Request, Task};
use crate::error::{Message, Result};

/// Either `user` and `password`, or the secret of a login link.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LoginRequest {
    #[serde(default)]
    user: String,
    #[serde(default)]
    password: String,
    link: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub struct Session {
    user: String,
    /// Requests that use the session cookie and are not GET must send it in the header X-CSRF-Token.
    csrf: Option<String>,
    #[schemars(extend("enum" = ["daemon", "file", "report", "demo"]))]
    source: &'static str,
    version: &'static str,
    clusters: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenRequest {
    name: String,
    #[serde(default)]
    read_only: bool,
    /// For how many seconds the token is valid. Without it, the token is valid until it is revoked.
    expires_in_s: Option<u64>,
}

/// The secret is shown only once.
#[derive(Serialize, JsonSchema)]
pub struct NewToken {
    name: String,
    secret: String,
    /// In seconds of the epoch.
    expires: Option<i64>,
    messages: Vec<Message>,
}

fn describe(app: &App, identity: &Identity) -> Session {
    Session {
        user: identity.user.clone(),
        csrf: identity.csrf.clone(),
        source: app.cluster.kind(),
        version: env!("CARGO_PKG_VERSION"),
        clusters: app.clusters.clone(),
    }
}

fn with_cookie<T: Serialize>(app: &App, body: &T, id: &str, seconds: u64) -> Result<Json<T>> {
    let secure = if app.tls { "; Secure" } else { "" };
    let cookie = format!(
        "{}={id}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}",
        app.cookie
    );
    Ok(Json::new(body)?.cookie(cookie))
}

fn warnings(warning: Option<String>) -> Vec<Message> {
    let message = warning.map(crm_language::message::Message::warning);
    message.iter().map(Message::from).collect()
}

pub fn log_in(call: &Call, request: LoginRequest) -> Result<Json<Session>> {
    let LoginRequest { user, password, link } = request;
    let proof = link.map_or(Proof::Password { user, password }, Proof::Link);
    let Login { cookie, identity } = call.app.broker.ask(Request::LogIn(proof, call.address))?;
    with_cookie(&call.app, &describe(&call.app, &identity), &cookie, LIFETIME.as_secs())
}

pub fn session(call: &Call) -> Result<Session> {
    Ok(describe(&call.app, &call.identity))
}

pub fn log_out(call: &Call) -> Result<Json<Done>> {
    call.ask::<()>(Task::LogOut)?;
    with_cookie(&call.app, &Done::default(), "", 0)
}

pub fn tokens(call: &Call) -> Result<Vec<Listed>> {
    call.ask(Task::ListTokens)
}

pub fn create_token(call: &Call, request: TokenRequest) -> Result<NewToken> {
    let TokenRequest { name, read_only, expires_in_s } = request;
    let wanted = Wanted { name: name.clone(), read_only, lifetime_s: expires_in_s };
    let Created { secret, expires, warning } = call.ask(Task::CreateToken(wanted))?;
    Ok(NewToken { name, secret, expires, messages: warnings(warning) })
}

pub fn revoke_token(call: &Call) -> Result<Done> {
    Ok(Done { messages: warnings(call.ask(Task::RevokeToken(call.parameter("name").into()))?) })
}
