//! Documents that nobody should send: they are refused, or scheduled as far as they make sense,
//! in bounded time and memory; and a short, seeded run of what the fuzz targets try.

#![allow(clippy::unwrap_used)]

use std::path::Path;

use crm_core::cib::{self, Element};
use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input};
use crm_sim::seeds::Selection;
use crm_tests::conformance::Suite;
use crm_tests::fuzz::mutate::{Dice, mutated};
use crm_tests::fuzz::{core, grammar};
use crm_tests::harness::Test;
use crm_tests::skip;

const NOW: Moment = Moment { epoch: 1_700_000_000, offset: 0 };

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    let plain: [(&str, fn()); 6] = [
        (
            "what_is_no_document_is_refused_with_its_place",
            what_is_no_document_is_refused_with_its_place,
        ),
        ("a_poisoned_part_does_not_stop_the_rest", a_poisoned_part_does_not_stop_the_rest),
        ("cycles_end", cycles_end),
        ("absurd_numbers_are_bounded", absurd_numbers_are_bounded),
        ("small_documents_do_not_grow_without_bound", small_documents_do_not_grow_without_bound),
        ("random_text_is_no_trouble_for_the_grammar", random_text_is_no_trouble_for_the_grammar),
    ];
    let test = |(name, run): (&str, fn())| {
        Test::new(name, move || {
            run();
            Ok(())
        })
    };
    let mut tests = Vec::from(plain.map(test));
    tests.push(Test::needing(
        "random_changes_of_the_suites_documents_break_nothing",
        Suite::find,
        |suite| {
            changed_documents(&suite);
            Ok(())
        },
    ));
    tests.push(Test::needing(
        "lines_of_the_suite_in_disorder_are_no_trouble_for_the_grammar",
        || skip::data("shell"),
        |place| {
            disordered_lines(&place);
            Ok(())
        },
    ));
    tests
}

fn document(resources: &str, constraints: &str) -> Element {
    let text = format!(
        "<cib validate-with='pacemaker-3.9' admin_epoch='0' epoch='1' num_updates='0' \
         have-quorum='1'><configuration><crm_config><cluster_property_set id='o'>\
         <nvpair id='o1' name='stonith-enabled' value='false'/></cluster_property_set></crm_config>\
         <nodes><node id='1' uname='n1'/></nodes><resources>{resources}</resources>\
         <constraints>{constraints}</constraints></configuration><status>\
         <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/>\
         </status></cib>"
    );
    cib::parse(&text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

/// The ids of the primitives that are started.
fn started(cib: &Element) -> Vec<String> {
    let schedule = scheduler::schedule(&Input::new(cib, NOW));
    let graph = schedule.graph.to_element();
    let starts = graph
        .descendants()
        .filter(|e| e.name() == "rsc_op" && e.attr("operation") == Some("start"));
    let names = starts.filter_map(|e| e.child("primitive")?.id().map(String::from));
    names.collect()
}

const GOOD: &str = "<primitive id='good' class='ocf' provider='heartbeat' type='Dummy'/>";

fn what_is_no_document_is_refused_with_its_place() {
    let deep = "<a>".repeat(1_000_000);
    let wide = format!("<cib x='{}'", "y".repeat(10_000_000));
    let many: String = (0..100_000).map(|n| format!(" a{n}='x'")).collect();
    let bomb = "<!DOCTYPE cib [<!ENTITY a 'aaaaaaaaaa'><!ENTITY b '&a;&a;&a;&a;&a;&a;&a;&a;'>]>\
                <cib>&b;</cib>";
    for text in
        [&*deep, &wide, &format!("<cib{many}/>"), bomb, "<cib>&b;</cib>", "", "<cib a='1' a='2'/>"]
    {
        let error = cib::parse(text).expect_err("refused");
        assert!(error.line >= 1 && !error.message.is_empty());
    }
    let mut latin = b"<cib a='".to_vec();
    latin.extend([0xe9, 0xff, b'\'', b'/', b'>']);
    assert!(cib::read(&*latin, cib::ParseLimits::default(), &mut ()).is_err());
}

fn a_poisoned_part_does_not_stop_the_rest() {
    let cases = [
        ("<primitive id='x' class='nosuch' type='y'/>", ""),
        ("<primitive id='x'/><primitive id='x'/>", ""),
        ("<primitive id='x' template='nosuch'/>", ""),
        ("<template id='t' template='t'/><primitive id='x' template='t'/>", ""),
        ("<group id='g'><group id='g'/></group><clone id='c'/><bundle id='b'/>", ""),
        (
            "",
            "<rsc_location id='l' rsc='good'><rule id='r'><expression id='e'/></rule></rsc_location>",
        ),
        ("", "<rsc_location id='l' rsc='good'><rule id-ref='l'/></rsc_location>"),
        ("", "<rsc_location id='l' rsc='nosuch' node='nosuch' score='x'/>"),
        ("", "<rsc_colocation id='c' rsc='nosuch' with-rsc='good' score='INFINITY'/>"),
        ("", "<rsc_order id='o' first='nosuch' then='good'/><rsc_order id='p'/>"),
        ("", "<rsc_location id='l' rsc-pattern='((((' node='n1' score='-INFINITY'/>"),
        ("", "<resource_set id='s'/><rsc_order id='o'><resource_set id-ref='o'/></rsc_order>"),
    ];
    for (resources, constraints) in cases {
        let cib = document(&format!("{resources}{GOOD}"), constraints);
        assert!(started(&cib).contains(&"good".to_string()), "{resources}{constraints}");
    }
}

fn cycles_end() {
    let two = "<primitive id='a' class='lsb' type='x'/><primitive id='b' class='lsb' type='x'/>";
    for constraints in [
        "<rsc_order id='o' first='a' then='b'/><rsc_order id='p' first='b' then='a'/>",
        "<rsc_order id='o' first='a' then='a'/>",
        "<rsc_colocation id='o' rsc='a' with-rsc='b' score='INFINITY'/>\
         <rsc_colocation id='p' rsc='b' with-rsc='a' score='INFINITY'/>",
        "<rsc_colocation id='o' rsc='a' with-rsc='a' score='-INFINITY'/>",
        "<rsc_location id='l' rsc='a'><rule id='r' score='1'><rule id-ref='r'/></rule></rsc_location>",
    ] {
        let cib = document(&format!("{two}{GOOD}"), constraints);
        assert!(started(&cib).contains(&"good".to_string()), "{constraints}");
        core::decide(&cib);
    }
}

fn absurd_numbers_are_bounded() {
    for number in ["99999999999999999999", "-99999999999999999999", "2147483648", "1e300", "nan"] {
        for name in
            ["clone-max", "clone-node-max", "promoted-max", "priority", "migration-threshold"]
        {
            let clone = format!(
                "<clone id='c'><meta_attributes id='m'><nvpair id='m1' name='{name}' \
                 value='{number}'/><nvpair id='m2' name='globally-unique' value='true'/>\
                 </meta_attributes><primitive id='x' class='lsb' type='x'/></clone>"
            );
            let score = format!("<rsc_location id='l' rsc='c' node='n1' score='{number}'/>");
            let cib = document(&format!("{GOOD}{clone}"), &score);
            assert!(started(&cib).contains(&"good".to_string()), "{name}={number}");
        }
    }
}

/// What is small to write and large to carry out: the number of instances is free text, references
/// can double at every step, and there are exponentially many ways through colocations.
fn small_documents_do_not_grow_without_bound() {
    let dummy =
        |id: &str| format!("<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'/>");
    let many = |inside: &str, number: u32| {
        format!(
            "<clone id='c'><meta_attributes id='m'><nvpair id='m1' name='clone-max' \
             value='{number}'/><nvpair id='m2' name='globally-unique' value='true'/>\
             <nvpair id='m3' name='clone-node-max' value='3'/></meta_attributes>{inside}</clone>"
        )
    };
    let replicas = format!(
        "<bundle id='b'><podman image='x' replicas='2147483647'/><network control-port='1'/>{}\
         </bundle>",
        dummy("p")
    );
    let group = format!("<group id='g'>{}{}</group>", dummy("x"), dummy("y"));
    for resources in [many(&dummy("x"), 2_147_483_647), many(&group, 1_000_000), replicas] {
        let cib = document(&format!("{GOOD}{resources}"), "");
        assert!(started(&cib).contains(&"good".to_string()), "{resources}");
    }

    let doubling: String = (0..60)
        .map(|n| {
            let next = n + 1;
            format!(
                "<rule id='r{n}' score='1'><rule id-ref='r{next}'/><rule id-ref='r{next}'/></rule>"
            )
        })
        .collect();
    let circle = "<rule id='r' score='1'><rule id-ref='r'/><rule id-ref='r'/></rule>";
    for rules in [circle, &format!("<rule id='q'>{doubling}</rule>")] {
        let cib =
            document(GOOD, &format!("<rsc_location id='l' rsc='good'>{rules}</rsc_location>"));
        assert!(started(&cib).contains(&"good".to_string()), "{rules}");
    }

    let (mut resources, mut constraints) = (String::new(), String::new());
    for n in 0..40 {
        resources += &format!("<primitive id='p{n}' class='lsb' type='x'/>");
        for with in 0..n {
            constraints += &format!(
                "<rsc_colocation id='c{n}-{with}' rsc='p{n}' with-rsc='p{with}' score='9'/>"
            );
        }
    }
    let cib = document(&format!("{GOOD}{resources}"), &constraints);
    assert_eq!(started(&cib).len(), 41);
}

fn changed_documents(suite: &Suite) {
    let mut tried = 0;
    for (seed, case) in suite.cases.iter().enumerate().filter(|(n, _)| n % 6 == 0) {
        let text = std::fs::read_to_string(suite.input(case)).unwrap();
        if text.len() > 30_000 {
            continue;
        }
        tried += 1;
        let document = cib::parse(&text).unwrap();
        let changed = mutated(&document, &mut Dice::new(u64::try_from(seed).unwrap()));
        core::loader(changed.to_string().as_bytes());
        core::scheduler(changed.to_string().as_bytes());
    }
    assert!(tried > 40, "only {tried} documents were tried");
}

fn random_text_is_no_trouble_for_the_grammar() {
    const WORDS: &[&str] = &[
        "primitive",
        "p",
        "Dummy",
        "ocf:heartbeat:Dummy",
        "params",
        "a=1",
        "op",
        "monitor",
        "interval=10s",
        "group",
        "clone",
        "location",
        "l",
        "rule",
        "inf:",
        "n1",
        "#uname",
        "eq",
        "colocation",
        "order",
        "(",
        ")",
        "[",
        "]",
        "\\\n",
        "'",
        "\"",
        "$id=x",
        "meta",
        "xml",
        "<a/>",
        "property",
        "role",
        "acl_target",
        "fencing_topology",
        "tag",
        "alert",
        "é",
        "-inf:",
    ];
    let mut dice = Dice::new(1);
    for _ in 0..500 {
        let text: Vec<&str> = (0..dice.below(25)).map(|_| dice.one(WORDS)).collect();
        grammar::grammar(text.join(" ").as_bytes());
    }
}

/// What the cases of the shell's suite type, line by line.
fn typed(place: &Path) -> Vec<String> {
    let categories = std::fs::read_dir(place).into_iter().flatten().flatten();
    let cases = categories.filter_map(|c| std::fs::read_dir(c.path()).ok()).flatten().flatten();
    let mut files: Vec<_> = cases.map(|c| c.path()).collect();
    files.retain(|f| f.extension().is_some_and(|e| e == "case"));
    files.sort();
    let texts = files.iter().filter_map(|f| std::fs::read_to_string(f).ok());
    let inputs = texts.filter_map(|text| {
        let input = text.split_once("\n--- input\n")?.1;
        Some(input.split("\n--- ").next()?.to_string())
    });
    inputs.flat_map(|i| i.lines().map(String::from).collect::<Vec<_>>()).collect()
}

/// What does not belong into names and values.
const ODD: &[&str] = &[
    "\0", "\u{1}", "\t", "\r", "\n", "\u{b}", "\u{c}", "\u{7f}", "\u{85}", "\u{a0}", "\u{ad}",
    "\u{2028}", "\u{feff}", "\u{fffe}", "é", "ß", "😀", "\\", "'", "\"", "&", "<", ">", "#", ":",
    "=", "$", "@", "{", "}", "(", ")", "[", "]", "/", "*", "?", ",", ";", "--", "''", " ", "  ",
    "\\\n", "$id=", "id=", "$id-ref=",
];

/// Lines of the suite with words taken away, put elsewhere, said twice or taken from other lines.
fn disordered_lines(place: &Path) {
    let lines = typed(place);
    assert!(!lines.is_empty(), "the shell's cases are not in CRM_CONFORMANCE");
    for seed in Selection::from_env().seeds(0..1000) {
        let mut dice = Dice::new(seed);
        let mut text = String::new();
        for _ in 0..=dice.below(5) {
            let mut words: Vec<&str> = lines[dice.below(lines.len())].split(' ').collect();
            for _ in 0..dice.below(4) {
                let (from, to) = (dice.below(words.len()), dice.below(words.len()));
                let other: Vec<&str> = lines[dice.below(lines.len())].split(' ').collect();
                let word = if dice.below(2) == 0 { words[from] } else { dice.one(&other) };
                match dice.below(4) {
                    0 if words.len() > 1 => drop(words.remove(from)),
                    1 => words.insert(to, word),
                    2 => words.swap(from, to),
                    _ => words[to] = word,
                }
            }
            let mut line = words.join(" ");
            if dice.below(4) == 0 {
                let places: Vec<usize> = line.char_indices().map(|(at, _)| at).collect();
                if let Some(at) = places.get(dice.below(places.len())) {
                    line.insert_str(*at, dice.one(ODD));
                }
            }
            text += &(line + "\n");
        }
        let tried = std::panic::catch_unwind(|| grammar::grammar(text.as_bytes()));
        assert!(tried.is_ok(), "CRM_SEEDS={seed}:\n{text}");
    }
}
