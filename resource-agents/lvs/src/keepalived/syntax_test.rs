use super::*;

fn parsed(text: &str) -> Result<Tree, Note> {
    parse(&Text::decode(text.as_bytes()).unwrap(), None, "n1")
}

/// The tree on one line.
fn flat(nodes: &[Node]) -> String {
    let node = |node: &Node| match &node.block {
        Some(block) => format!("{}{{{}}}", node.words.join("|"), flat(block)),
        None => node.words.join("|"),
    };
    nodes.iter().map(node).collect::<Vec<_>>().join(";")
}

#[test]
fn text_expands_as_in_keepalived() {
    for (text, wanted) in [
        ("a 1 ! x\n# y\nb \"c # {d}\" e\\#f", "a|1;b|c # {d}|e#f"),
        ("a\n{\nb{c 1}}\nd { }", "a{b{c|1}};d{}"),
        ("@n1 a\n@n2 b\n@^n1 c\n@^n2 d\n@n1", "a;d"),
        ("$A=10.${B}\n$B=1\n${A}.5 $A $A.5 $C\n$B=2\n$A", "10.1.5|10.1|$A.5|$C;10.2"),
        ("@n1 $P=1\n@n2 $P=2\n$IF=@n2\n$IF x\np $P ${_INSTANCE}${_HASH}", "p|1|n1#"),
        (
            "$R= \\\n r $N { \\\n # why\n @n2 w \\\n }\n$V= \\\n $N=1 \\\n $R \\\n $N=2 \\\n $R\n$V",
            "r|1{};r|2{}",
        ),
        ("~SEQ(I, 2) ~SEQx(J, 0x10, -1, 15) ${I}:$J", "1:10;1:f;2:10;2:f"),
        ("$N=3\n~SEQ(I, $N, 2) $I\n~LST(X, a, b) $X", "3;2;a;b"),
        ("~LST({A, B}, {1,2},{3,4}) ${A}.$B", "1.2;3.4"),
        ("a ${_RANDOM 7 7}", "a|7"),
    ] {
        let tree = parsed(text).unwrap();
        assert_eq!((flat(&tree.nodes).as_str(), tree.warnings), (wanted, vec![]), "{text}");
    }
}

#[test]
fn unbalanced_braces_are_warnings() {
    for (text, wanted, warning) in [
        ("a {\nb {\n}", "a{b{}}", "line 1: the '}' of this block is missing"),
        ("a { }\n}\nb", "a{};b", "line 2: this '}' closes no block"),
        ("a {\nreal_server\nw\n}\nb\n}", "a{real_server{w};b}", "line 2: the '{' of this"),
    ] {
        let tree = parsed(text).unwrap();
        assert_eq!(flat(&tree.nodes), wanted);
        assert!(tree.warnings[0].to_string().starts_with(warning), "{:?}", tree.warnings);
    }
}

#[test]
fn endless_input_is_refused() {
    let deep = "a {\n".repeat(100);
    for text in ["$A=x${A}\n$A", "$A= \\\n$A \\\n$A\n$A", "~SEQ(I, 1, 0, 5) x", &deep] {
        assert!(parsed(text).is_err(), "{text}");
    }
}

#[test]
fn commands_are_split_with_quotes_and_escapes() {
    let words = shell_words(r#"sh -c 'exit 0' a"b c"d '' \x41\101\t\""#).unwrap();
    assert_eq!(words, ["sh", "-c", "exit 0", "ab cd", "", "AA\t\""]);
    assert_eq!(shell_words("'open"), None);
}

#[test]
fn includes_are_relative_and_keep_their_origin() {
    let directory = tempfile::Builder::new().prefix("a[b").tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    std::fs::create_dir(path("d")).unwrap();
    for (name, text) in [
        ("d/2.conf", &b"\ntwo # \xd6\xd0\r\ninclude ../{x,y}"[..]),
        ("d/1.conf", b"one"),
        ("d/.hidden.conf", b"hidden"),
        ("x", b"x"),
        ("y", b"y"),
        ("loop", b"include loop"),
        ("binary", b"\0"),
    ] {
        std::fs::write(path(name), text).unwrap();
    }
    let read =
        |text: &str| parse(&Text::decode(text.as_bytes()).unwrap(), Some(&path("main")), "n1");
    let tree = read("a {\n  include d/*.conf\n}").unwrap();
    assert_eq!(flat(&tree.nodes), "a{one;two;x;y}");
    let origin = &tree.nodes[0].children()[1].origin;
    assert_eq!((origin.file.as_deref(), origin.line), (Some(path("d/2.conf").as_path()), 2));
    for tolerated in ["include none", "includem none*", "include d"] {
        assert_eq!(read(tolerated).unwrap().warnings.len(), 1, "{tolerated}");
    }
    for refused in [
        "includem none",
        "includew none*",
        "includeb {x,none}",
        "includer d",
        "include_check\ninclude none",
        "include loop",
        "include binary",
    ] {
        assert!(read(refused).is_err(), "{refused}");
    }
}

/// The expected files are those that keepalived 2.2.7 reads.
#[test]
fn include_patterns_are_those_of_glob() {
    use std::os::unix::ffi::OsStrExt as _;
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &[u8]| directory.path().join(std::ffi::OsStr::from_bytes(name));
    for (name, text) in [
        (&b"1.cf"[..], "one"),
        (b"2.cf", "two"),
        (b"c d.conf", "space"),
        (b"{a,b}", "braces"),
        (b"r\xe9sum\xe9.txt", "latin"),
    ] {
        std::fs::write(path(name), text).unwrap();
    }
    for (pattern, wanted) in [
        (&b"*.cf"[..], "one;two"),
        (b"[^1].cf", "two"),
        (b"[\\!1].cf", "two"),
        (b"[!1].cf", ""),
        (b"[[:digit:]].cf", "one;two"),
        (b"{2,{1,3}}.cf", "two;one"),
        (b"c\\ d.conf", "space"),
        (b"\\{a,b\\}", "braces"),
        (b"*.txt", "latin"),
        (b"r\xe9sum\xe9.txt", "latin"),
        (b"none/*.cf", ""),
    ] {
        let text = Text::decode(&[b"include ", pattern].concat()).unwrap();
        let tree = parse(&text, Some(&path(b"main")), "n1").unwrap();
        assert_eq!(flat(&tree.nodes), wanted, "{}", text.as_str());
        assert_eq!(tree.warnings.len(), usize::from(wanted.is_empty()), "{}", text.as_str());
    }
}

#[test]
fn undefined_parameters_and_no_break_spaces_are_named() {
    for (text, wanted) in [("a ${P}", "${P} is not defined"), ("a\u{a0}1", "no-break space")] {
        let warnings = parsed(text).unwrap().warnings;
        assert!(warnings[0].text.contains(wanted), "{warnings:?}");
    }
}
