//! Logging in and out, and API tokens.

use std::time::Instant;

use axum::http::StatusCode;
use crm_client::predict::now;
use serde_json::{Value, json};

use super::{Call, Reply};
use crate::app::App;
use crate::auth::sessions::LIFETIME;
use crate::auth::tokens::Token;
use crate::auth::{Credential, Identity, users};
use crate::error::{Error, Result};
use crate::{lock, log};

fn describe(app: &App, identity: &Identity) -> Value {
    json!({
        "user": identity.user, "csrf": identity.csrf, "source": app.cluster.kind(),
        "version": env!("CARGO_PKG_VERSION"), "clusters": app.clusters,
    })
}

fn with_cookie(app: &App, body: Value, id: &str, seconds: u64) -> Reply {
    let secure = if app.tls { "; Secure" } else { "" };
    let cookie = format!(
        "{}={id}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}",
        app.cookie
    );
    Reply { cookie: Some(cookie), ..body.into() }
}

fn unauthorized(text: &str) -> Error {
    Error::new(StatusCode::UNAUTHORIZED, text)
}

fn check_password(call: &Call) -> Result<String> {
    let (app, user) = (&call.app, call.text("user"));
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
    check(user, call.text("password"))
        .and_then(|()| users::admit(user).map_err(|e| e.text))
        .map_err(|why| {
            log(&format!("failed login from {} as {user:?}: {why}", call.address));
            unauthorized("wrong user name or password, or the user is not in the group haclient")
        })?;
    lock(&app.throttle).succeeded(call.address, user);
    Ok(user.into())
}

pub fn log_in(call: &Call) -> Result<Reply> {
    let app = &call.app;
    let user = match call.body["link"].as_str() {
        Some(secret) => lock(&app.sessions).redeem(secret, Instant::now()).ok_or_else(|| {
            unauthorized(
                "this link has expired or was already used; 'crm web login' prints a new one",
            )
        })?,
        None => check_password(call)?,
    };
    let id = lock(&app.sessions).open(&user, Instant::now())?;
    let identity = Credential::Cookie(id.clone()).identity(app, true).unwrap_or_default();
    if app.passwords.is_some() {
        log(&format!("{user} logged in from {}", call.address));
    }
    Ok(with_cookie(app, describe(app, &identity), &id, LIFETIME.as_secs()))
}

pub fn session(call: &Call) -> Result<Reply> {
    Ok(describe(&call.app, &call.identity).into())
}

pub fn log_out(call: &Call) -> Result<Reply> {
    if let Some(Credential::Cookie(id)) = &call.credential {
        lock(&call.app.sessions).close(id);
    }
    Ok(with_cookie(&call.app, json!({ "messages": [] }), "", 0))
}

pub fn tokens(call: &Call) -> Result<Reply> {
    let public = |t: &Token| json!({ "name": t.name, "user": t.user, "read_only": t.read_only, "created": t.created });
    Ok(lock(&call.app.tokens)
        .visible_to(&call.identity.user)
        .into_iter()
        .map(public)
        .collect::<Value>()
        .into())
}

pub fn create_token(call: &Call) -> Result<Reply> {
    // Otherwise revoking a leaked token would not be enough.
    if call.identity.csrf.is_none() {
        return Err(Error::forbidden(
            "a token cannot create tokens; log in, or use 'crm web token create'",
        ));
    }
    let (name, user) = (call.text("name"), &call.identity.user);
    let secret = lock(&call.app.tokens).create(name, user, call.flag("read_only"), now())?;
    log(&format!("{user} created the token {name}"));
    Ok(json!({ "name": name, "secret": secret }).into())
}

pub fn revoke_token(call: &Call) -> Result<Reply> {
    let (name, user) = (call.parameter("name"), &call.identity.user);
    lock(&call.app.tokens).revoke(name, user)?;
    log(&format!("{user} revoked the token {name}"));
    Ok(json!({ "messages": [] }).into())
}
