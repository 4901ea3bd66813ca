//! The chat services that need their own format, have a size limit, or report errors in their own way.

use crm_api::proto::StateReply;
use ureq::http::Uri;

use super::format::Format;
use super::reply::Receipt;
use crate::notify::Batch;

pub struct Service {
    /// Each includes its subdomains.
    domains: &'static [&'static str],
    has_path: fn(&str) -> bool,
    pub format: Format,
    limit: Limit,
    pub receipt: Receipt,
    /// It is added to the URL's query.
    pub parameter: Option<(&'static str, &'static str)>,
}

enum Limit {
    /// Of the text, in UTF-16 units, which is the strictest way to count.
    Characters(usize),
    TextBytes(usize),
    RequestBytes(usize),
    /// No limit is known. Messages are joined up to this many bytes of text, and a single one always fits.
    Joined(usize),
}

const OTHER: Service = Service {
    domains: &[],
    has_path: |_| true,
    format: Format::Events,
    limit: Limit::Joined(3500),
    receipt: Receipt::Status,
    parameter: None,
};

const DISCORD: &[&str] = &["discord.com", "discordapp.com"];

/// The first match counts.
static SERVICES: [Service; 9] = [
    // Slack. The URLs of its workflows have other paths, and may use any field.
    Service {
        domains: &["hooks.slack.com", "hooks.slack-gov.com"],
        has_path: |path| path.starts_with("/services/"),
        format: Format::Text,
        limit: Limit::Characters(4000),
        ..OTHER
    },
    // Teams, through a workflow.
    Service {
        domains: &["logic.azure.com", "api.powerplatform.com"],
        format: Format::CardAndEvents,
        limit: Limit::RequestBytes(28_000),
        ..OTHER
    },
    // Teams, through a connector.
    Service {
        domains: &["webhook.office.com"],
        format: Format::Card,
        limit: Limit::RequestBytes(28_000),
        receipt: Receipt::RelayedStatus,
        ..OTHER
    },
    // Discord's endpoint for Slack's format.
    Service {
        domains: DISCORD,
        has_path: |path| path.trim_end_matches('/').ends_with("/slack"),
        format: Format::Text,
        limit: Limit::Characters(2000),
        ..OTHER
    },
    // Discord. Without `wait`, it answers before it has saved the message.
    Service {
        domains: DISCORD,
        has_path: |path| path.contains("/webhooks/"),
        format: Format::Content,
        limit: Limit::Characters(2000),
        parameter: Some(("wait", "true")),
        ..OTHER
    },
    // Google Chat.
    Service {
        domains: &["chat.googleapis.com"],
        format: Format::Text,
        limit: Limit::Characters(4000),
        ..OTHER
    },
    // DingTalk.
    Service {
        domains: &["oapi.dingtalk.com", "oapi.dingtalk.io"],
        has_path: |path| path.starts_with("/robot/"),
        format: Format::TypedText,
        limit: Limit::RequestBytes(20_000),
        receipt: Receipt::Code { fields: &["errcode"], busy: &[-1, 130_101, 410_100] },
        ..OTHER
    },
    // WeCom.
    Service {
        domains: &["qyapi.weixin.qq.com"],
        has_path: |path| path.starts_with("/cgi-bin/webhook/"),
        format: Format::TypedText,
        limit: Limit::TextBytes(2048),
        receipt: Receipt::Code { fields: &["errcode"], busy: &[-1, 45_009] },
        ..OTHER
    },
    // Feishu and Lark.
    Service {
        domains: &["open.feishu.cn", "open.larksuite.com"],
        has_path: |path| path.starts_with("/open-apis/bot/v2/"),
        format: Format::TypedContent,
        limit: Limit::RequestBytes(20_000),
        receipt: Receipt::Code { fields: &["code", "StatusCode"], busy: &[11_232] },
        ..OTHER
    },
];

/// The scheme and the port do not matter.
pub fn of(url: &Uri) -> &'static Service {
    let host = url.host().unwrap_or_default();
    let matches = |service: &&Service| {
        service.domains.iter().any(|domain| is_in_domain(host, domain))
            && (service.has_path)(url.path())
    };
    SERVICES.iter().find(matches).unwrap_or(&OTHER)
}

/// Whether a host is this domain or one of its subdomains.
pub fn is_in_domain(host: &str, domain: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let subdomain = host.strip_suffix(&domain.to_ascii_lowercase());
    subdomain.is_some_and(|labels| labels.is_empty() || labels.ends_with('.'))
}

impl Service {
    pub fn fits(&self, batch: &Batch, sender: &StateReply) -> bool {
        let text = self.format.text(batch, sender);
        match self.limit {
            Limit::Characters(most) => text.encode_utf16().count() <= most,
            Limit::TextBytes(most) => text.len() <= most,
            Limit::RequestBytes(most) => {
                self.format.document(batch, sender).to_string().len() <= most
            }
            Limit::Joined(most) => batch.messages.len() == 1 || text.len() <= most,
        }
    }
}
