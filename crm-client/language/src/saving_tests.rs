//! What is saved or exported can be loaded, and only secrets are masked.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crm_core::cib::{Element, parse};
use crm_core::redact::{RULE, declared};
use proptest::prelude::*;

use crate::agents::Installed;
use crate::configuration::Configuration;
use crate::draft::{Checks, Declaration, Draft, Editing, Method, Result, Secret};
use crate::export::Export;
use crate::{Style, quote, written};

/// Every secret contains this, and nothing else does.
const HUSH: &str = "hush";

thread_local! {
    /// The variables that an export has introduced.
    static VARIABLES: RefCell<BTreeMap<String, String>> = RefCell::default();
}

fn read_secret(_: &str, secret: Secret<'_>) -> std::result::Result<String, String> {
    Ok(match secret {
        Secret::Variable("PIN") => "hush \"1\" (saved: ${env:HOME})".into(),
        Secret::Variable("VIP") => "192.0.2.7".into(),
        Secret::Variable("HOME") => "/root".into(),
        Secret::File("a=b/pin") => "hush-ü\\".into(),
        Secret::Variable(name) if VARIABLES.with_borrow(|all| all.contains_key(name)) => {
            VARIABLES.with_borrow(|all| all[name].clone())
        }
        _ => return Err(format!("{secret} is not set")),
    })
}

fn document(schema: &str, sections: &str) -> Configuration {
    let cib =
        format!("<cib validate-with='{schema}'><configuration>{sections}</configuration></cib>");
    Configuration::new(&parse(&cib).unwrap())
}

fn empty() -> Configuration {
    document("pacemaker-4.0", "<crm_config/><nodes/><resources/><constraints/>")
}

struct Edited {
    now: Configuration,
    messages: String,
}

fn edited(start: &Configuration, edit: impl FnOnce(&mut Editing<'_>) -> Result<()>) -> Edited {
    let mut draft = Draft::new(start.clone());
    draft.read_secret = read_secret;
    let mut editing = Editing {
        draft: &mut draft,
        agents: &mut Installed::new(&[]),
        hidden: &[RULE.into()],
        checks: Checks::Never,
        force: false,
        is_live: false,
        messages: Vec::new(),
    };
    let outcome = edit(&mut editing);
    let mut messages: String =
        editing.messages.iter().map(|message| message.render(false) + "\n").collect();
    messages.extend(outcome.err().map(|rejected| format!("rejected: {rejected:?}")));
    Edited { now: draft.now, messages }
}

/// The result of an edit that has nothing to report.
fn quietly(edited: Edited) -> Configuration {
    assert_eq!(edited.messages, "");
    edited.now
}

fn load(start: &Configuration, text: &str, method: Method) -> Edited {
    edited(start, |editing| editing.load_file("file", text.into(), false, false, method))
}

fn configuration(text: &str) -> Configuration {
    quietly(load(&empty(), text, Method::Update))
}

fn apply(start: &Configuration, text: &str) -> Configuration {
    let files = vec![("file".into(), text.into())];
    let declaration = Declaration { files, prunes: true, deleted_later: None, is_preview: false };
    quietly(edited(start, |editing| editing.declare(&declaration).map(drop)))
}

fn listing(configuration: &Configuration, style: &Style) -> String {
    let objects = configuration.objects();
    objects.iter().map(|object| configuration.show(object, style) + "\n").collect()
}

fn save(configuration: &Configuration) -> String {
    listing(configuration, &Style { ids: true, ..configuration.style() })
}

fn show(configuration: &Configuration) -> String {
    listing(
        configuration,
        &Style { hidden: vec![RULE.into()], unicode: true, ..configuration.style() },
    )
}

fn export(configuration: &Configuration) -> String {
    let export = Export::new(configuration.clone(), &[RULE.into()]);
    let new = export.variables.iter().filter(|name| *name != "PIN");
    VARIABLES.set(new.map(|name| (name.clone(), HUSH.into())).collect());
    listing(&export.configuration, &export.style())
}

/// An export declares the secrets that were recognized by their names.
fn undeclared(configuration: &Configuration) -> Element {
    let mut root = configuration.root().clone();
    written::write(&mut root, written::Form::Verbatim);
    root
}

fn parameter(name: &str, written: &str) -> String {
    format!("primitive p lsb:p params {name}={}", quote(written))
}

/// Written values without secrets.
const PLAIN: &[&str] = &[
    "",
    "lrm://",
    "${env:VIP}",
    "-Dhome=$${env:HOME} -Duser=${USER}",
    "$$$${env:HOME}$${ENV:x}$${file:",
    "$${env:HOME} (saved: 1)",
    "--key /etc/ssl/a.key cache_key=users",
    "--password-file=/etc/app/pw sort-key=name",
    "it's \"quoted\" \\ “so”",
    "数据库 größe",
    "meta",
    "C:",
];

const SECRET: &[&str] = &[
    "${env:PIN}",
    "${file:a=b/pin}",
    "$$${env:PIN}$${env:HOME}${file:a=b/pin}",
    "pg://u:hush@h/db -D$${env:HOME}",
    "pg://u:hush@${env:PIN}/db",
    "--key hush --cert /etc/a.pem",
    "cache_key=users,api_key=hush",
];

fn awkward_value() -> impl Strategy<Value = String> {
    let fragments = ["$", "{env:", "${file:", "}", "HOME", " (saved: ", ")", "\"", "'", "\\", "é"];
    let random = prop::collection::vec(prop::sample::select(fragments.to_vec()), 0..8);
    prop_oneof![
        prop::sample::select(PLAIN).prop_map(String::from),
        prop::sample::select(SECRET).prop_map(String::from),
        random.prop_map(|fragments| written::escape(&fragments.concat())),
    ]
}

/// Each `%` stands for a value.
const TEMPLATE: &str = "\
node 1: n1 attributes rack=%
primitive a lsb:a description=\"数据库\" params $shared:x=% y=% password=hush stored_password=lrm:// op monitor interval=1 op_params z=%
primitive b lsb:b params @shared ssl_key=/etc/ssl/b.key meta remark=%
group g a b meta note=%
rsc_defaults note=%
alert own /bin/true attributes url=% to % meta note=% to \"https://h/hush\" description=chat
alert notify-7 crm:mail to admin@example.com
alert notify-8 crm:webhook to chat.example.com
";

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn saved_and_exported_configurations_come_back(values in prop::collection::vec(awkward_value(), 10)) {
        let values = values.iter().map(|value| quote(value)).chain([String::new()]);
        let text: String = TEMPLATE.split('%').zip(values).map(|(text, value)| format!("{text}{value}")).collect();
        let original = configuration(&text);

        let saved = save(&original);
        let shown = show(&original);
        let exported = export(&original);
        for listing in [&saved, &shown, &exported] {
            prop_assert!(!listing.contains("xml ") && !listing.contains("declared"), "{listing}");
        }
        prop_assert!(!shown.contains(HUSH) && !exported.contains(HUSH), "{shown}{exported}");

        for start in [&empty(), &original] {
            for method in [Method::Update, Method::Replace] {
                let loaded = quietly(load(start, &saved, method));
                prop_assert!(crate::same(loaded.root(), original.root()), "{saved}{}", save(&loaded));
            }
            let applied = apply(start, &exported);
            prop_assert!(crate::same(&undeclared(&applied), &undeclared(&original)), "{exported}{}", save(&applied));
            prop_assert!(!show(&applied).contains(HUSH));
        }
        prop_assert_eq!(save(&quietly(load(&original, &shown, Method::Update))), saved);
    }
}

#[test]
fn only_secrets_are_masked() {
    let named = [("ssl_key", "/etc/ssl/a.key"), ("password", "lrm://"), ("cache_key", "users")];
    for (name, value) in PLAIN.iter().map(|value| ("options", *value)).chain(named) {
        let plain = configuration(&parameter(name, value));
        let expected = format!("{name}={}", quote(&value.replace("${env:VIP}", "192.0.2.7")));
        for listing in [show(&plain), export(&plain), save(&plain)] {
            assert!(listing.contains(&expected), "{listing}");
        }
    }
}

#[test]
fn a_secret_that_resembles_something_else_is_masked() {
    for (name, value) in [
        ("key", "/hush/Zm9v"),
        ("password", "/etc/hush"),
        ("options", "--key /hush+Zm9v"),
        ("options", "key=hush"),
        ("options", "routing_key=hush primary_key=hush redis_cache_key=hush"),
    ] {
        let secret = configuration(&parameter(name, value));
        assert!(!(show(&secret) + &export(&secret)).contains(HUSH), "{name}={value}");
    }
}

#[test]
fn a_declared_secret_is_saved_with_its_reference_and_its_value() {
    let text = parameter("pin", "${env:UNSET} (saved: 1234)");
    let loaded = configuration(&text);
    assert_eq!(loaded.value("p", "instance_attributes", "pin"), Some("1234"));
    assert_eq!(save(&loaded).replace(" \\\n\t", " ").trim_end(), text);
    assert!(show(&loaded).contains("pin=\"******\""));
    assert!(export(&loaded).contains("pin=\"${env:UNSET}\""));
}

#[test]
fn what_release_0_4_has_stored_or_saved_keeps_its_meaning() {
    let pair = |name: &str, declaration: &str, value: &str| {
        let mut pair = Element::new("nvpair").with("id", format!("p-instance_attributes-{name}"));
        declared::mark(&mut pair, Some(declaration));
        format!(" ${}:{name}={value}", pair.id().unwrap())
    };
    let pairs = pair("ip", "${env:VIP}", "192.0.2.9") + &pair("pin", "$${env:PIN}", "$hush");
    let old = configuration(&format!("primitive p lsb:p params{pairs}"));
    for stored in [configuration(&save(&old)), old] {
        assert_eq!(stored.value("p", "instance_attributes", "pin"), Some("$hush"));
        for listing in [show(&stored), export(&stored)] {
            assert!(listing.contains("ip=192.0.2.9") && !listing.contains(HUSH), "{listing}");
        }
    }
}

#[test]
fn the_recipients_of_notifications_are_statements() {
    let alert = "<alerts><alert id='notify-7' path='crm:webhook'>\
                 <recipient id='notify-7-recipient-0' value='chat.example.com'/></alert></alerts>";
    let stored = document("pacemaker-4.0", alert);
    assert_eq!(show(&stored), "alert notify-7 \"crm:webhook\" \\\n\tto chat.example.com\n");
    // The URL is stored under this ID.
    assert!(configuration(&export(&stored)).root().find_id("notify-7-recipient-0").is_some());
}

#[test]
fn the_values_of_a_saved_document_are_literal() {
    let document = "<cib validate-with='pacemaker-4.0'><configuration><resources><primitive id='p' class='lsb' type='p'>\
                    <instance_attributes id='i'><nvpair id='x' name='x' value='${env:HOME}'/></instance_attributes>\
                    </primitive></resources></configuration></cib>";
    for (comment, value) in [(written::LITERAL_DOCUMENT, "${env:HOME}"), ("", "/root")] {
        let text = format!("<?xml version=\"1.0\" ?>\n{comment}\n{document}");
        for now in [configuration(&text), apply(&empty(), &text)] {
            assert_eq!(now.value("p", "instance_attributes", "x"), Some(value));
        }
    }
}

#[test]
fn a_description_beyond_ascii_needs_no_xml() {
    let described = configuration("primitive p lsb:p description=数据库");
    assert!(listing(&described, &described.style()).contains("description=数据库"));
}

#[test]
fn typographic_quotes_are_reported() {
    let messages = load(&empty(), "primitive p lsb:p params a=“b”", Method::Update).messages;
    assert!(messages.starts_with("WARNING: file:1:26: the value of a begins with “"), "{messages}");
}

#[test]
fn a_mistyped_statement_does_not_echo_a_secret() {
    for text in [
        "primitive p lsb:p params password= hush",
        "primitive p lsb:p params password=  'hush hush' user=a",
        "primitive p lsb:p params password= hush:hush",
        "primitive p lsb:p params password= hush==",
        "primitive p lsb:p params pin=\"${env:PIN} (saved: hush)\" op",
        "property password= hush",
    ] {
        for start in [empty(), document("pacemaker-3.9", "")] {
            let Edited { now, messages } = load(&start, text, Method::Update);
            let rendered = messages.split("rejected").next().unwrap();
            assert!(!rendered.is_empty() && !rendered.contains(HUSH), "{messages}");
            assert!(!show(&now).contains(HUSH), "{text}");
        }
    }
    let recorded = crate::without_secrets(["params", "password=", HUSH, "user=a"], &[]);
    assert_eq!(recorded, "params password=****** ****** user=a");
}
