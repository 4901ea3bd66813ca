//! Logging in and out, and API tokens.

use std::time::Instant;

use axum::http::StatusCode;
use crm_client::predict::now;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Call, Done, Json};
use crate::app::App;
use crate::auth::sessions::LIFETIME;
use crate::auth::tokens;
use crate::auth::{Credential, Identity, users};
use crate::error::{Error, Result};
use crate::{lock, log};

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
}

#[derive(Serialize, JsonSchema)]
pub struct Token {
    name: String,
    user: String,
    read_only: bool,
    /// In seconds of the epoch.
    created: i64,
}

/// The secret is shown only once.
#[derive(Serialize, JsonSchema)]
pub struct NewToken {
    name: String,
    secret: String,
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

fn unauthorized(text: &str) -> Error {
    Error::new(StatusCode::UNAUTHORIZED, text)
}

fn check_password(call: &Call, request: &LoginRequest) -> Result<String> {
    let (app, user) = (&call.app, request.user.as_str());
    let check = app
        .passwords
        .ok_or_else(|| unauthorized("open the link that was printed in the terminal"))?;
    lock(&app.throttle).attempt(call.address, user, Instant::now()).map_err(|wait| {
        let text = format!(
            "too many failed logins; try again in {} s, or run 'crm web login'",
            wait.as_secs() + 1
        );
        Error::new(StatusCode::TOO_MANY_REQUESTS, text)
    })?;
    // The answer does not reveal which of the two checks has failed.
    check(user, &request.password).and_then(|()| users::admit(user).map_err(|e| e.text)).map_err(
        |why| {
            log(&format!("failed login from {} as {user:?}: {why}", call.address));
            unauthorized("wrong user name or password, or the user is not in the group haclient")
        },
    )?;
    lock(&app.throttle).succeeded(call.address, user);
    Ok(user.into())
}

pub fn log_in(call: &Call, request: LoginRequest) -> Result<Json<Session>> {
    let app = &call.app;
    let user = match &request.link {
        Some(secret) => lock(&app.sessions).redeem(secret, Instant::now()).ok_or_else(|| {
            unauthorized(
                "this link has expired or was already used; 'crm web login' prints a new one",
            )
        })?,
        None => check_password(call, &request)?,
    };
    let id = lock(&app.sessions).open(&user, Instant::now())?;
    let identity = Credential::Cookie(id.clone()).identity(app, true).unwrap_or_default();
    if app.passwords.is_some() {
        log(&format!("{user} logged in from {}", call.address));
    }
    with_cookie(app, &describe(app, &identity), &id, LIFETIME.as_secs())
}

pub fn session(call: &Call) -> Result<Session> {
    Ok(describe(&call.app, &call.identity))
}

pub fn log_out(call: &Call) -> Result<Json<Done>> {
    if let Some(Credential::Cookie(id)) = &call.credential {
        lock(&call.app.sessions).close(id);
    }
    with_cookie(&call.app, &Done::default(), "", 0)
}

pub fn tokens(call: &Call) -> Result<Vec<Token>> {
    let public = |t: &tokens::Token| Token {
        name: t.name.clone(),
        user: t.user.clone(),
        read_only: t.read_only,
        created: t.created,
    };
    Ok(lock(&call.app.tokens).visible_to(&call.identity.user).into_iter().map(public).collect())
}

pub fn create_token(call: &Call, request: TokenRequest) -> Result<NewToken> {
    // Otherwise revoking a leaked token would not be enough.
    if call.identity.csrf.is_none() {
        return Err(Error::forbidden(
            "a token cannot create tokens; log in, or use 'crm web token create'",
        ));
    }
    let (name, user) = (request.name, &call.identity.user);
    let secret = lock(&call.app.tokens).create(&name, user, request.read_only, now())?;
    log(&format!("{user} created the token {name}"));
    Ok(NewToken { name, secret })
}

pub fn revoke_token(call: &Call) -> Result<Done> {
    let (name, user) = (call.parameter("name"), &call.identity.user);
    lock(&call.app.tokens).revoke(name, user)?;
    log(&format!("{user} revoked the token {name}"));
    Ok(Done::default())
}
