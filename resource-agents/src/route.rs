//! `Route` and `RouteRule`: a route, or a policy routing rule, that moves with its service.
//!
//! Both call `ip`, so that every option of iproute2 is available.

use std::fs;
use std::process::{Command, Stdio};

use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};
use crate::state::{self, StateFile};

const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, ..Parameter::OPTIONAL }
}

const ACTIONS: &[Action] =
    &[Action::once("start", 20), Action::once("stop", 20), Action::monitor(20, 10)];

const FAMILY: Parameter = Parameter {
    kind: Kind::Select(&["detect", "ip4", "ip6"]),
    default: Some("detect"),
    ..text("family", "Address family", "By default IPv6 if any parameter holds an IPv6 address.")
};

/// The declaration of `Route`.
pub const ROUTE: Agent = Agent {
    name: "Route",
    stands_in_for: &["heartbeat"],
    short: "A network route",
    long: "Adds a route ahead of any other with the same destination and metric, and removes it again. A route \
           that several resources on a node define stays until the last of them stops. Needs the program ip.",
    parameters: &[
        Parameter {
            required: true,
            ..text(
                "destination",
                "Destination",
                "A network such as 10.0.0.0/8, a host, or default.",
            )
        },
        text("gateway", "Gateway", "The address of the next hop."),
        text("device", "Network interface", "Default: the one that reaches the gateway."),
        text("source", "Source address", "For connections that this node opens."),
        text("table", "Routing table", "A name or a number. Default: main."),
        text("metric", "Metric", "Routes with a lower one are preferred."),
        Parameter {
            kind: Kind::Select(&[
                "unicast",
                "local",
                "broadcast",
                "multicast",
                "throw",
                "unreachable",
                "prohibit",
                "blackhole",
            ]),
            ..text("type", "Route type", "Default: unicast.")
        },
        text("options", "Further arguments of ip route", "For example \"mtu 1400 onlink\"."),
        FAMILY,
    ],
    actions: ACTIONS,
    run: |context, action| route(context).run(action),
};

/// The declaration of `RouteRule`.
pub const RULE: Agent = Agent {
    name: "RouteRule",
    stands_in_for: &[],
    short: "A policy routing rule",
    long: "Adds a rule to the routing policy database, and removes it again. Needs the program ip.",
    parameters: &[
        Parameter {
            required: true,
            ..text(
                "rule",
                "The rule",
                "The arguments of \"ip rule add\", such as \"from 10.0.0.0/24 table 5\".",
            )
        },
        FAMILY,
    ],
    actions: ACTIONS,
    run: |context, action| rule(context).run(action),
};

/// A route or rule, as arguments of `ip`.
struct Entry<'a> {
    context: &'a Context,
    object: &'static str,
    add: &'static str,
    definition: Vec<&'a str>,
    /// What finds it in a listing.
    selector: Vec<&'a str>,
}

fn route(context: &Context) -> Entry<'_> {
    let options = |names: &[(&str, &'static str)]| {
        let given = names.iter().filter_map(|(name, word)| Some([*word, context.text(name)?]));
        given.flatten().collect::<Vec<_>>()
    };
    let destination = context.text("destination").unwrap_or_default();
    let shared =
        options(&[("gateway", "via"), ("device", "dev"), ("table", "table"), ("metric", "metric")]);
    let mut definition: Vec<&str> = context.text("type").into_iter().chain([destination]).collect();
    definition.extend(shared.iter().chain(&options(&[("source", "src")])));
    definition.extend(context.text("options").unwrap_or_default().split_whitespace());
    let selector = [vec!["exact", destination], shared].concat();
    Entry { context, object: "route", add: "prepend", definition, selector }
}

fn rule(context: &Context) -> Entry<'_> {
    let definition: Vec<&str> =
        context.text("rule").unwrap_or_default().split_whitespace().collect();
    let listable =
        ["from", "to", "iif", "oif", "fwmark", "table", "lookup", "priority", "pref", "preference"];
    let pairs = definition.windows(2).filter(|pair| listable.contains(&pair[0]));
    let selector = pairs.flatten().copied().collect();
    Entry { context, object: "rule", add: "add", definition, selector }
}

impl Entry<'_> {
    fn run(&self, action: &str) -> Outcome {
        let own = StateFile::in_place(self.context, &self.claim_name());
        match action {
            "start" => {
                if !self.exists()? {
                    self.change(self.add)?;
                }
                own.write(&self.definition.join(" ")).map(|()| Code::Ok)
            }
            "stop" => {
                if !self.is_claimed_by_another() && self.exists()? {
                    self.change("delete")?;
                }
                own.remove().map(|()| Code::Ok)
            }
            "monitor"
                if self.exists()? && (own.read()?.is_some() || !self.is_claimed_by_another()) =>
            {
                own.write(&self.definition.join(" ")).map(|()| Code::Ok)
            }
            "monitor" => Ok(Code::NotRunning),
            _ => self.exists().map(|_| Code::Ok),
        }
    }

    fn claim_name(&self) -> String {
        format!("{}.{}", self.context.resource(), self.object)
    }

    fn is_claimed_by_another(&self) -> bool {
        let files = fs::read_dir(state::directory(self.context)).into_iter().flatten().flatten();
        let definition = self.definition.join(" ");
        files
            .filter(|file| file.file_name() != *self.claim_name())
            .filter(|file| file.path().extension().is_some_and(|it| it == self.object))
            .any(|file| fs::read_to_string(file.path()).is_ok_and(|text| text == definition))
    }

    /// A listing fails for an interface or a table that does not exist, which then has no entry.
    fn exists(&self) -> Result<bool, Failure> {
        Ok(!self.ip("list", &self.selector)?.stdout.is_empty())
    }

    fn change(&self, verb: &str) -> Result<(), Failure> {
        let output = self.ip(verb, &self.definition)?;
        if output.status.success() {
            return Ok(());
        }
        let (object, definition) = (self.object, self.definition.join(" "));
        let error = String::from_utf8_lossy(&output.stderr);
        Err(Failure::new(Code::Error, format!("ip {object} {verb} {definition}: {}", error.trim())))
    }

    fn ip(&self, verb: &str, arguments: &[&str]) -> Result<std::process::Output, Failure> {
        let is_ipv6 = match self.context.text("family") {
            Some("detect") => self.definition.iter().any(|word| word.matches(':').count() > 1),
            family => family == Some("ip6"),
        };
        let mut command = Command::new("ip");
        command.args([if is_ipv6 { "-6" } else { "-4" }, self.object, verb]).args(arguments);
        let output = command.stdin(Stdio::null()).output();
        output.map_err(|error| Failure::new(Code::NotInstalled, format!("cannot run ip: {error}")))
    }
}
