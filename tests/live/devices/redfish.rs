//! A lights-out board that speaks Redfish over HTTPS.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;

use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, Stream};
use serde_json::{Value, json};

use super::outlets::{Mood, Outlets};
use super::place::{Device, Place, params, serve};

const SYSTEM: &str = "/redfish/v1/Systems/1";
const RESET: &str = "/redfish/v1/Systems/1/Actions/ComputerSystem.Reset";
/// `admin:secret`.
const LOGIN: &str = "Basic YWRtaW46c2VjcmV0";

pub fn board(_: &Place, mood: Mood) -> Result<Device, String> {
    let outlets = Outlets::new(mood);
    let tls = tls().map_err(|e| e.to_string())?;
    let shared = Arc::clone(&outlets);
    let port = serve(move |stream| _ = answer(stream, &tls, &shared))?;
    let params = params([
        ("ip", "127.0.0.1"),
        ("ipport", &port.to_string()),
        ("username", "admin"),
        ("password", if mood == Mood::Denies { "wrong" } else { "secret" }),
        ("ssl_insecure", "1"),
    ]);
    let is_on = Box::new(move |outlet: &str| outlets.is_on(outlet));
    Ok(Device { params, is_on, _programs: Vec::new() })
}

/// A certificate that nobody has signed, as such boards have it.
#[allow(deprecated, reason = "only because `ring` has no post-quantum algorithms")]
fn tls() -> Result<Arc<ServerConfig>, Box<dyn std::error::Error>> {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let key = PrivateKeyDer::try_from(made.signing_key.serialize_der())?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key)?;
    Ok(Arc::new(config))
}

fn answer(
    mut socket: TcpStream,
    tls: &Arc<ServerConfig>,
    outlets: &Outlets,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut connection = ServerConnection::new(Arc::clone(tls))?;
    let mut reader = BufReader::new(Stream::new(&mut connection, &mut socket));
    let (mut request, mut length, mut is_known) = (String::new(), 0, false);
    reader.read_line(&mut request)?;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        let Some((name, value)) = line.trim().split_once(": ") else { break };
        match &*name.to_ascii_lowercase() {
            "content-length" => length = value.parse()?,
            "authorization" => is_known = value == LOGIN,
            _ => {}
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    let mut words = request.split(' ');
    let asked = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (status, said) = match is_known {
        true => respond(asked, &body, outlets),
        false => (401, json!({"error": {"message": "The account is not authorized"}})),
    };
    let text = said.to_string();
    let head = format!(
        "HTTP/1.1 {status} -\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        text.len()
    );
    reader.get_mut().write_all(format!("{head}{text}").as_bytes())?;
    drop(reader);
    connection.send_close_notify();
    connection.complete_io(&mut socket)?;
    Ok(())
}

fn respond(asked: (&str, &str), body: &[u8], outlets: &Outlets) -> (u16, Value) {
    let link = |path: &str| json!({"@odata.id": path});
    let said = match asked {
        ("GET", "/redfish/v1" | "/redfish/v1/") => json!({"Systems": link("/redfish/v1/Systems")}),
        ("GET", "/redfish/v1/Systems") => json!({"Members": [link(SYSTEM)]}),
        ("GET", SYSTEM) => json!({
            "PowerState": if outlets.is_on("1") == Some(true) { "On" } else { "Off" },
            "Actions": {"#ComputerSystem.Reset": {"target": RESET}},
        }),
        ("POST", RESET) => {
            let order: Value = serde_json::from_slice(body).unwrap_or_default();
            match order["ResetType"].as_str() {
                Some("ForceOff") => outlets.switch("1", false),
                Some("On") => outlets.switch("1", true),
                _ => return (400, json!({"error": {"message": "unknown ResetType"}})),
            }
            json!({})
        }
        _ => return (404, json!({"error": {"message": "no such resource"}})),
    };
    (200, said)
}
