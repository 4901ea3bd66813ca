//! Deliveries to mocks, which enforce the published rules of each service.

use std::sync::Arc;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};

use super::mock::{Mock, Request, answer};
use super::*;
use crate::notify::channel::Channel;
use crate::notify::queue::Queue;
use crate::notify::samples::{batch, message, sender};

const SLACK: &str = "https://hooks.slack.com/services/T1/B1/T0KEN";
const WORKFLOW: &str =
    "https://a.1.environment.api.powerplatform.com:443/powerautomate/a?sig=T0KEN";
const LOGIC_APP: &str = "https://prod-1.westeurope.logic.azure.com:443/workflows/1?sig=T0KEN";
const CONNECTOR: &str = "https://shop.webhook.office.com/webhookb2/T0KEN";
const DISCORD: &str = "http://Discord.com:8080/api/v10/webhooks/1/T0KEN?thread_id=2";
const DISCORD_AS_SLACK: &str = "https://discordapp.com/api/webhooks/1/T0KEN/slack";
const GOOGLE_CHAT: &str = "https://chat.googleapis.com/v1/spaces/A/messages?token=T0KEN";
const DINGTALK: &str = "https://oapi.dingtalk.com/robot/send?access_token=T0KEN";
const WECOM: &str = "https://qyapi.weixin.qq.com/cgi-bin/webhook/send?key=T0KEN";
const FEISHU: &str = "https://open.feishu.cn/open-apis/bot/v2/hook/T0KEN";
const LARK: &str = "https://open.larksuite.com/open-apis/bot/v2/hook/T0KEN";
const TELEGRAM: &str = "https://api.telegram.org/bot1:T0KEN/sendMessage?chat_id=1";
const OTHER: &str = "https://chat.example.com/hooks/T0KEN";

/// Treats a mock as the service of a URL.
fn webhook(url: &str, mock: &Mock) -> Webhook {
    let url: Uri = url.parse().unwrap();
    let local = mock.url(url.path_and_query().unwrap().as_str());
    Webhook { url: local, service: services::of(&url), agent: agent(None, Vec::new()) }
}

fn send_one(webhook: &Webhook) -> Result<(), Failure> {
    webhook.send(&batch(vec![message("a", "PROBLEM: a", "text\n")]), &sender())
}

impl Channel for Webhook {
    fn fits(&self, batch: &Batch) -> bool {
        Webhook::fits(self, batch, &sender())
    }

    fn send(&mut self, batch: &Batch) -> Result<(), Failure> {
        Webhook::send(self, batch, &sender())
    }

    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }
}

/// The text that a service would show; none if the request breaks one of its rules.
fn shown(url: &str, request: &Request) -> Option<String> {
    let document = &request.document;
    let text_at = |pointer| Some(document.pointer(pointer)?.as_str()?.to_owned());
    let within = |most| move |text: &String| text.chars().count() <= most;

    match url {
        SLACK | TELEGRAM => text_at("/text").filter(within(4000)),
        DISCORD_AS_SLACK => text_at("/text").filter(within(2000)),
        DISCORD if request.target.ends_with("?thread_id=2&wait=true") => {
            text_at("/content").filter(within(2000))
        }
        GOOGLE_CHAT if document.as_object()?.len() == 1 => text_at("/text").filter(within(4096)),
        DINGTALK if document["msgtype"] == "text" && request.bytes <= 20_000 => {
            text_at("/text/content")
        }
        WECOM if document["msgtype"] == "text" => {
            text_at("/text/content").filter(|text| text.len() <= 2048)
        }
        FEISHU | LARK if document["msg_type"] == "text" && request.bytes <= 20_000 => {
            text_at("/content/text")
        }
        WORKFLOW | LOGIC_APP | CONNECTOR if request.bytes <= 28_000 => {
            let attachment = &document["attachments"][0];
            let is_card = document["type"] == "message"
                && attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
                && attachment["content"]["type"] == "AdaptiveCard";
            is_card.then(|| attachment["content"]["body"].to_string())
        }
        _ => None,
    }
}

#[test]
fn every_service_accepts_a_backlog_in_full() {
    let no_error = r#"{"errcode":0,"errmsg":"ok"}"#;
    for (url, status, body) in [
        (SLACK, "200 OK", "ok"),
        (WORKFLOW, "202 Accepted", ""),
        (LOGIC_APP, "202 Accepted", ""),
        (CONNECTOR, "200 OK", "1"),
        (DISCORD, "200 OK", r#"{"id":"1"}"#),
        (DISCORD_AS_SLACK, "200 OK", "ok"),
        (GOOGLE_CHAT, "200 OK", r#"{"name":"spaces/A/messages/1"}"#),
        (DINGTALK, "200 OK", no_error),
        (WECOM, "200 OK", no_error),
        (FEISHU, "200 OK", r#"{"code":0,"msg":"success"}"#),
        (LARK, "200 OK", r#"{"StatusCode":0}"#),
        (TELEGRAM, "200 OK", r#"{"ok":true}"#),
    ] {
        let mock = Mock::start(move |request| match shown(url, request) {
            Some(_) => answer(status, body),
            None => answer("400 Bad Request", ""),
        });
        let text = format!("{}\n", "€ word".repeat(15)).repeat(24) + "crm why web\n";
        let news = (0..12).map(|number| message(&number.to_string(), "PROBLEM: a", &text));

        let mut queue = Queue::default();
        queue.deliver(&Vec::from_iter(news), 0, || webhook(url, &mock));
        for now in 1..10 {
            queue.deliver(&[], now, || webhook(url, &mock));
        }

        let texts: Option<String> =
            mock.requests().iter().map(|request| shown(url, request)).collect();
        let texts = texts.unwrap_or_else(|| panic!("{url} has refused a request"));
        assert_eq!(texts.matches('€').count(), 12 * 24 * 15, "{url}");
        assert_eq!(texts.matches("crm why web").count(), 12, "{url}");
        assert_eq!((queue.due_in(10), queue.problem()), (None, None), "{url}");
    }
}

#[test]
fn other_urls_and_workflows_get_all_fields() {
    let similar = "https://notdiscord.com/api/webhooks/1/T0KEN";
    for url in [OTHER, TELEGRAM, similar, "https://hooks.slack.com/triggers/T0KEN", LOGIC_APP] {
        let mock = Mock::start(|_| answer("204 No Content", ""));
        assert_eq!(send_one(&webhook(url, &mock)), Ok(()));

        let document: Value = mock.requests().remove(0).document;
        assert_eq!(document["text"], "`[shop] PROBLEM: a`\n```\ntext\n\nSent by n1.\n```");
        assert_eq!((&document["cluster"], &document["node"]), (&json!("shop"), &json!("n1")));
        assert_eq!(document["events"], json!([message("a", "PROBLEM: a", "text\n")]));
    }
}

fn outcome(url: &str, status: &str, body: &str) -> Result<(), Failure> {
    let response = answer(status, body);
    send_one(&webhook(url, &Mock::start(move |_| response.clone())))
}

#[test]
fn an_error_under_a_successful_status_is_a_failure() {
    let reason = |body| format!("the server answered with an error: {body}");
    for (url, body) in [
        (DINGTALK, r#"{"errcode":310000,"errmsg":"keywords not in content"}"#),
        (WECOM, r#"{"errcode":93000,"errmsg":"invalid webhook url"}"#),
        (FEISHU, r#"{"code":19024,"msg":"Key Words Not Found"}"#),
        (CONNECTOR, "Microsoft Teams endpoint returned HTTP error 413"),
        (OTHER, r#"{"success":false}"#),
    ] {
        assert_eq!(outcome(url, "200 OK", body), Err(Failure::Refused { reason: reason(body) }));
    }
    for (url, body) in [
        (DINGTALK, r#"{"errcode":410100,"errmsg":"send too fast"}"#),
        (WECOM, r#"{"errcode":45009,"errmsg":"api freq out of limit"}"#),
        (LARK, r#"{"code":11232,"msg":"frequency limited"}"#),
        (CONNECTOR, "Microsoft Teams endpoint returned HTTP error 429"),
        (WECOM, "<html>Please log in</html>"),
    ] {
        assert_eq!(outcome(url, "200 OK", body), Err(Failure::unavailable(reason(body))));
    }
}

#[test]
fn an_error_status_is_shown_with_the_beginning_of_the_reply() {
    let redirected = outcome(OTHER, "302 Found\r\nLocation: /hooks/T0KEN", "");
    assert_eq!(redirected, Err(Failure::unavailable("the server answered with 302 Found")));

    let reason = "the server answered with 400 Bad Request: no hook ******".into();
    let refused = outcome(OTHER, "400 Bad Request", "no hook\n  T0KEN");
    assert_eq!(refused, Err(Failure::Refused { reason }));

    let reason = "the server answered with 429 Too Many Requests".into();
    let limited = outcome(SLACK, "429 Too Many Requests\r\nRetry-After: 30", "");
    assert_eq!(limited, Err(Failure::Unavailable { reason, retry_after: Some(30) }));

    let flooded = outcome(OTHER, "502 Bad Gateway", &"\u{1b}x".repeat(1 << 20));
    let reason = flooded.unwrap_err().into_reason();
    assert!(reason.len() < 300 && !reason.contains('\u{1b}'), "{reason}");
}

#[test]
fn a_request_passes_through_the_proxy() {
    let server = Mock::start(|_| answer("404 Not Found", ""));
    let proxy = Mock::start(|_| answer("200 OK", ""));
    let address = Proxy::new(&proxy.url("").to_string()).unwrap();
    let proxied = Webhook { agent: agent(Some(address), Vec::new()), ..webhook(OTHER, &server) };

    assert_eq!(send_one(&proxied), Ok(()));
    assert_eq!(proxy.requests()[0].target, proxied.url.to_string());
}

/// The parameters of `openssl req -x509`.
fn self_signed(common_name: &str, alternative_names: &[&str]) -> CertificateParams {
    let names = Vec::from_iter(alternative_names.iter().map(ToString::to_string));
    let mut parameters = CertificateParams::new(names).unwrap();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters
}

fn send_with_tls(
    certificate: CertificateDer<'static>,
    key: &KeyPair,
    trusted: Vec<CertificateDer<'static>>,
) -> Result<(), String> {
    let provider = Arc::new(trust::provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], PrivateKeyDer::Pkcs8(key.serialize_der().into()))
        .unwrap();
    let mock = Mock::with_tls(Some(Arc::new(config)), |_| answer("200 OK", "ok"));

    let url: Uri = format!("https://{}/T0KEN", mock.address).parse().unwrap();
    let webhook = Webhook { service: services::of(&url), agent: agent(None, trusted), url };
    send_one(&webhook).map_err(Failure::into_reason)
}

const UNTRUSTED: &str = "the server's certificate is not trusted: \
                         add it or its issuer to the trust store of every node";
const WRONG_NAME: &str = "the server's certificate is not valid for the name 127.0.0.1";

#[test]
fn a_self_signed_certificate_must_be_stored_current_and_for_the_host() {
    let key = KeyPair::generate().unwrap();
    let send = |parameters: CertificateParams, is_stored: bool| {
        let certificate = parameters.self_signed(&key).unwrap().der().clone();
        let trusted = Vec::from_iter(is_stored.then(|| certificate.clone()));
        send_with_tls(certificate, &key, trusted)
    };

    assert_eq!(send(self_signed("chat", &["127.0.0.1"]), true), Ok(()));
    assert_eq!(send(self_signed("127.0.0.1", &[]), true), Ok(()));
    assert_eq!(send(self_signed("chat", &["127.0.0.1"]), false), Err(UNTRUSTED.into()));
    assert_eq!(send(self_signed("127.0.0.10", &[]), true), Err(WRONG_NAME.into()));
    assert_eq!(send(self_signed("127.0.0.1", &["chat"]), true), Err(WRONG_NAME.into()));

    let mut expired = self_signed("chat", &["127.0.0.1"]);
    expired.not_after = rcgen::date_time_ymd(2020, 3, 1);
    let expected = "the server's certificate expired on 2020-03-01 00:00 UTC";
    assert_eq!(send(expired, true), Err(expected.into()));
}

#[test]
fn an_issued_certificate_needs_a_stored_issuer_and_an_alternative_name() {
    let authority = self_signed("authority", &[]);
    let authority_key = KeyPair::generate().unwrap();
    let root = authority.self_signed(&authority_key).unwrap().der().clone();
    let issuer = Issuer::new(authority, authority_key);

    let key = KeyPair::generate().unwrap();
    let send = |names: &[&str], trusted| {
        let mut parameters = self_signed("127.0.0.1", names);
        parameters.is_ca = IsCa::NoCa;
        let certificate = parameters.signed_by(&key, &issuer).unwrap();
        send_with_tls(certificate.der().clone(), &key, trusted)
    };

    assert_eq!(send(&["127.0.0.1"], vec![root.clone()]), Ok(()));
    assert_eq!(send(&["127.0.0.1"], Vec::new()), Err(UNTRUSTED.into()));
    assert_eq!(send(&[], vec![root]), Err(WRONG_NAME.into()));
}
