//! Chooses the proxy for a URL from the environment file.

use std::net::IpAddr;

use crm_lrm::calls::settings::{self, Variables, WEBHOOK_NO_PROXY, WEBHOOK_PROXY};
use ureq::http::Uri;
use ureq::{Proxy, ProxyProtocol};

use super::services::is_in_domain;

pub fn of_host(url: &Uri) -> Result<Option<Proxy>, String> {
    // The daemon reports a file that cannot be read.
    let variables = settings::own().unwrap_or_default();
    choose(url, Proxy::try_from_env(), &variables)
}

/// The webhooks' own setting takes precedence. Next is a proxy in the daemon's environment, and last the one that the
/// file sets for agents. Those two have their own exceptions.
fn choose(
    url: &Uri,
    inherited: Option<Proxy>,
    variables: &Variables,
) -> Result<Option<Proxy>, String> {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let variable = |name: &str| {
        let value = variables.get(name).or_else(|| variables.get(&name.to_ascii_uppercase()));
        value.filter(|value| !value.is_empty())
    };
    let is_listed_in = |name: &str| {
        let mut exceptions = variable(name).into_iter().flat_map(|list| list.split([',', ' ']));
        exceptions.any(|exception| is_excepted(host, exception))
    };

    let is_loopback = host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    if is_loopback || host == "localhost" || is_listed_in(WEBHOOK_NO_PROXY) {
        return Ok(None);
    }
    if let Some(address) = variable(WEBHOOK_PROXY) {
        return parse(WEBHOOK_PROXY, address).map(Some);
    }
    if let Some(proxy) = inherited.filter(is_supported) {
        return Ok(Some(proxy));
    }
    if is_listed_in("no_proxy") {
        return Ok(None);
    }

    let name = format!("{}_proxy", url.scheme_str().unwrap_or_default());
    variable(&name).map(|address| parse(&name, address)).transpose()
}

/// The error names only the variable, because its value may contain a password.
fn parse(name: &str, address: &str) -> Result<Proxy, String> {
    let proxy = Proxy::new(address).ok().filter(is_supported);
    proxy.ok_or_else(|| format!("{name} in the environment file is not the URL of an HTTP proxy"))
}

fn is_supported(proxy: &Proxy) -> bool {
    matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https)
}

/// An exception is `*`, a domain, an address or a network.
fn is_excepted(host: &str, exception: &str) -> bool {
    if let Some((network, length)) = exception.split_once('/') {
        return is_in_network(host, network, length).unwrap_or(false);
    }
    let domain = exception.trim_start_matches(['*', '.']);
    exception == "*" || !domain.is_empty() && is_in_domain(host, domain)
}

fn is_in_network(host: &str, network: &str, length: &str) -> Option<bool> {
    let common_bits = match (host.parse().ok()?, network.parse().ok()?) {
        (IpAddr::V4(host), IpAddr::V4(network)) => {
            (host.to_bits() ^ network.to_bits()).leading_zeros()
        }
        (IpAddr::V6(host), IpAddr::V6(network)) => {
            (host.to_bits() ^ network.to_bits()).leading_zeros()
        }
        _ => return None,
    };
    Some(common_bits >= length.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(url: &str, inherited: Option<&str>, file: &str) -> Result<Option<String>, String> {
        let inherited = inherited.map(|address| Proxy::new(address).unwrap());
        let proxy = choose(&url.parse().unwrap(), inherited, &crm_text::environment::parse(file))?;
        Ok(proxy.map(|proxy| proxy.host().into()))
    }

    #[test]
    fn the_setting_for_webhooks_overrides_all_others() {
        let file = "CRM_WEBHOOK_PROXY=http://own:3128\nCRM_WEBHOOK_NO_PROXY=.lan\n\
                    https_proxy=http://agents\nno_proxy=example.org";

        for url in ["https://example.com/", "http://example.com/", "https://example.org/"] {
            assert_eq!(chosen(url, Some("http://drop-in"), file), Ok(Some("own".into())), "{url}");
        }
        assert_eq!(chosen("https://chat.lan/", Some("http://drop-in"), file), Ok(None));
    }

    #[test]
    fn webhooks_can_bypass_the_proxy_of_agents() {
        let file = "https_proxy=http://agents\nCRM_WEBHOOK_NO_PROXY=*";

        assert_eq!(chosen("https://example.com/", None, file), Ok(None));
    }

    #[test]
    fn without_their_own_setting_webhooks_use_the_proxy_of_agents() {
        let file = "https_proxy=http://proxy:3128\nNO_PROXY=\"example.org, .lan,10.1.0.0/16\"";
        for url in ["https://chat.example.com/", "https://notexample.org/", "https://10.2.0.1/"] {
            assert_eq!(chosen(url, None, file), Ok(Some("proxy".into())), "{url}");
        }
        for url in [
            "http://chat.example.com/",
            "https://chat.example.org/",
            "https://chat.lan/",
            "https://10.1.2.3/",
            "https://[::1]/",
        ] {
            assert_eq!(chosen(url, None, file), Ok(None), "{url}");
        }
    }

    #[test]
    fn the_proxy_of_a_drop_in_still_counts() {
        let proxy = chosen("https://h/", Some("http://drop-in"), "https_proxy=http://file");
        assert_eq!(proxy, Ok(Some("drop-in".into())));
    }

    #[test]
    fn an_unusable_proxy_is_named_without_its_password() {
        let expected = "https_proxy in the environment file is not the URL of an HTTP proxy";
        assert_eq!(chosen("https://h/", None, "https_proxy=socks5://u:p@h"), Err(expected.into()));
    }
}
