use super::*;
use proptest::prelude::*;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;

#[derive(Deserialize, Debug, PartialEq)]
#[serde(deny_unknown_fields)]
struct File {
    title: String,
    #[serde(default)]
    steps: Vec<Step>,
    #[serde(default)]
    names: BTreeMap<String, u32>,
}

#[derive(Deserialize, Debug, PartialEq)]
#[serde(deny_unknown_fields)]
struct Step {
    id: String,
    timeout: Option<u32>,
}

fn parse_errors(text: &str) -> Vec<Diagnostic> {
    parse::<File>(&SourceFile::new("f.yaml", text)).unwrap_err()
}

fn single_error(text: &str) -> Diagnostic {
    let found = parse_errors(text);
    assert_eq!(found.len(), 1, "{found:#?}");
    found.into_iter().next().unwrap()
}

#[test]
fn valid_yaml_parses() {
    let source = SourceFile::new("f.yaml", "title: a\nsteps: [{id: x, timeout: 3}]\nnames: {a: 1}\n");
    let file: File = parse(&source).unwrap();
    assert_eq!((file.title.as_str(), file.steps[0].timeout), ("a", Some(3)));
}

/// YAML 1.2 asks for more indentation, but inventories and runbooks that 0.7.0 read must still open.
#[test]
fn a_quoted_list_item_may_continue_below_its_dash() {
    let source = SourceFile::new("f.yaml", "stop:\n  - \"systemctl stop\n  patroni\"\n");
    let file: BTreeMap<String, Vec<String>> = parse(&source).unwrap();
    assert_eq!(file["stop"], ["systemctl stop patroni"]);
}

#[test]
fn positions_are_those_of_keys_and_values() {
    let text = "é: 1\nhosts:\n  a/b: {ssh: 'x y'}\n  list:\n    - one\n    - two: 2\nlast: >\n  folded\n";
    let source = SourceFile::new("f", text);
    let positions = Positions::parse(&source).unwrap();
    let key = |pointer: &str| source.slice(positions.key(pointer).unwrap()).to_owned();
    let value = |pointer: &str| source.slice(positions.value(pointer).unwrap()).to_owned();
    assert_eq!(key("/é"), "é");
    assert_eq!(key("/hosts/a~1b"), "a/b");
    assert_eq!(value("/hosts/a~1b"), "{ssh: 'x y'}");
    assert_eq!(value("/hosts/a~1b/ssh"), "'x y'");
    assert_eq!(value("/hosts/list"), "- one\n    - two: 2");
    assert_eq!(value("/hosts/list/1/two"), "2");
    assert_eq!(source.slice(positions.nearest("/hosts/none/x")), "hosts");
    let source = SourceFile::new("f", "a: 'x' # why\n# more\nb: [\"y\"] # so\n");
    let positions = Positions::parse(&source).unwrap();
    let value = |pointer: &str| source.slice(positions.value(pointer).unwrap()).to_owned();
    assert_eq!((value("/a"), value("/b"), value("/b/0")), ("'x'".into(), "[\"y\"]".into(), "\"y\"".into()));
}

#[test]
fn all_unknown_keys_are_reported_with_suggestions() {
    let text = "titel: x\ntitle: a\nsteps:\n  - {ids: 1, id: a}\n  - id: b\n    timeot: 3\n    \n";
    let found = parse_errors(text);
    let reported: Vec<(usize, usize, &str, Option<&str>)> =
        found.iter().map(|one| (one.line, one.column, one.message.as_str(), one.hint.as_deref())).collect();
    assert_eq!(
        reported,
        [
            (1, 1, "unknown key `titel`", Some("did you mean `title`?")),
            (4, 6, "unknown key `ids`", Some("did you mean `id`?")),
            (6, 5, "unknown key `timeot`", Some("did you mean `timeout`?")),
        ]
    );
}

#[test]
fn duplicate_keys_are_reported() {
    let found = parse_errors("title: a\nnames:\n  x: 1\n  x: 2\ntitle: b\n");
    assert_eq!(found.len(), 2, "{found:#?}");
    assert_eq!((found[0].line, found[0].column), (4, 3));
    assert!(found[0].hint.as_ref().unwrap().contains("line 3"));
    assert_eq!(found[1].message, "the key `title` appears twice");
    // A duplicated block is reported once, not once per key.
    let found = parse_errors("title: a\nnames: {x: 1, y: 2}\nnames: {x: 1, y: 2}\n");
    let reported: Vec<&str> = found.iter().map(|one| one.message.as_str()).collect();
    assert_eq!(reported, ["the key `names` appears twice"]);
}

#[test]
fn type_and_missing_key_errors_have_positions() {
    let one = single_error("title: a\nsteps:\n  - id: x\n    timeout: soon\n");
    assert_eq!((one.line, one.column), (4, 14));
    assert!(one.message.starts_with("wrong type: string \"soon\", expected u32"), "{one}");
    let one = single_error("title: a\nsteps:\n  - timeout: 3\n");
    assert_eq!((one.line, one.message.as_str()), (3, "the key `id` is missing"));
}

#[test]
fn tab_indentation_is_reported() {
    for text in ["title: a\nsteps:\n\t- id: x\n", "title: a\nnames:\n\ta: 1\n", "\ttitle: a\n"] {
        let one = single_error(text);
        assert_eq!(one.message, "a tab is used for indentation; YAML needs spaces", "{text:?}");
        assert_eq!(&text[one.span], "\t");
    }
    let script = "title: |\n  a\n  \tb\n";
    let file: File = parse(&SourceFile::new("f", script)).unwrap();
    assert_eq!(file.title, "a\n\tb\n");
}

/// Pasted lookalike characters would silently become part of a name, path or command.
#[test]
fn lookalike_characters_are_reported() {
    for (text, message, part) in [
        ("title: a\u{a0}b\n", "invisible character: no-break space", "\u{a0}"),
        ("title: a\u{a0}\n", "invisible character: no-break space", "\u{a0}"),
        ("title: 'a\u{200b}'\n", "zero-width space", "\u{200b}"),
        ("title\u{ad}: a\n", "soft hyphen", "\u{ad}"),
        ("title: |\n  a\n  \u{202e}b\n", "text direction mark", "\u{202e}"),
        ("title: \u{201c}a b\u{201d}\n", "not a YAML quote", "\u{201c}"),
        ("title: a\nnames:\u{a0}\n  a: 1\n", "invisible character: no-break space", "\u{a0}"),
        ("title: a\nnames:\n\u{a0}\u{a0}a: 1\n  b: 2\n", "invisible character: no-break space", "\u{a0}"),
    ] {
        let all = parse_errors(text);
        let is_it = |one: &Diagnostic| one.message.contains(message) && text[one.span.clone()] == *part;
        assert!(all.iter().any(is_it), "{text:?}: {all:#?}");
    }
    for (text, title) in [
        ("title: \"a\\u00a0b\"\n", "a\u{a0}b"),
        ("title: ab  # c\u{a0}d\n", "ab"),
        ("title: '\u{201c}a\u{201d} b'\n", "\u{201c}a\u{201d} b"),
        ("title: a \u{201c}b\u{201d}\n", "a \u{201c}b\u{201d}"),
    ] {
        let file: File = parse(&SourceFile::new("f", text)).unwrap();
        assert_eq!(file.title, title);
    }
}

#[test]
fn bom_selects_the_file_encoding() {
    let text = "title: \u{fc}\r\n";
    let wide: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big_endian: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect();
    for bytes in [text.as_bytes(), &wide, &big_endian, format!("\u{feff}{text}").as_bytes()] {
        let file: File = parse(&SourceFile::from_bytes("f", bytes).unwrap()).unwrap();
        assert_eq!(file.title, "\u{fc}");
    }
    let unmarked = single_error("t\0i\0t\0l\0e\0:\0 \0a\0");
    assert_eq!(unmarked.hint.as_deref(), Some("save the file as UTF-8 text"));
}

#[test]
fn invalid_documents_are_rejected() {
    for text in ["", "\n\n", "# only a comment\n", "---\n", "\u{feff}"] {
        assert_eq!(single_error(text).message, "the file is empty", "{text:?}");
    }
    let one = single_error("title: a\n---\ntitle: b\n");
    assert_eq!((one.line, one.message.as_str()), (2, "a second document begins here"));
    assert!(single_error("title: {{ x }}\n").message.contains("key must be plain text"));
    assert!(single_error("title: [\n").message.contains("not YAML"));
    assert!(single_error("- 1\n").message.contains("wrong type"));
    let deep = format!("title: {}{}", "[".repeat(500), "]".repeat(500));
    assert!(parse_errors(&deep).len() == 1);
}

#[test]
fn invalid_bytes_are_reported_with_their_location() {
    for (bytes, location, message) in [
        (&b"title: \xff\n"[..], (1, 8), "byte 7 is not UTF-8 text"),
        (b"\xef\xbb\xbfa:\n b: \xfc\n", (2, 5), "byte 7 is not UTF-8 text"),
        // Half of a surrogate pair, and half of a code unit.
        (b"\xfe\xff\0a\0\n\xd8\0\0b", (2, 1), "this character is not UTF-16 text"),
        (b"\xff\xfea\0b", (1, 2), "this character is not UTF-16 text"),
    ] {
        let InvalidFile { source, problem } = *SourceFile::from_bytes("f", bytes).unwrap_err();
        assert_eq!((problem.line, problem.column), location, "{bytes:?}");
        assert_eq!(problem.message, message);
        assert!(render(&[problem], &source, false, None).contains(char::REPLACEMENT_CHARACTER));
    }
}

#[test]
fn an_alias_bomb_is_an_error() {
    let mut text = String::from("title: a\nsteps:\n  - &a0 [x,x,x,x,x,x,x,x,x]\n");
    for level in 1..12 {
        let items = vec![format!("*a{}", level - 1); 9].join(",");
        let _ = writeln!(text, "  - &a{level} [{items}]");
    }
    let started = std::time::Instant::now();
    assert!(!parse_errors(&text).is_empty());
    assert!(parse::<serde_json::Value>(&SourceFile::new("f", text.as_str())).is_err());
    assert!(started.elapsed().as_secs() < 60);
}

#[test]
fn printed_like_rustc() {
    let source = SourceFile::new("etcdops.yaml", "title: a\nstesp: []\n");
    let found = parse::<File>(&source).unwrap_err();
    assert_eq!(
        render(&found, &source, false, None),
        "error: unknown key `stesp`\n \
         --> etcdops.yaml:2:1\n  \
           |\n\
         2 | stesp: []\n  \
           | ^^^^^\n  \
           |\n  \
           = help: did you mean `steps`?"
    );
    assert!(render(&found, &source, true, None).contains('\u{1b}'));
    assert_eq!(found[0].to_string(), "etcdops.yaml:2:1: unknown key `stesp` (did you mean `steps`?)");
}

fn assert_no_panic(bytes: &[u8]) {
    let source = match SourceFile::from_bytes("f", bytes) {
        Ok(source) => source,
        Err(invalid) => invalid.source,
    };
    for found in [parse::<File>(&source).err(), parse::<serde_json::Value>(&source).err()] {
        let _ = render(&found.unwrap_or_default(), &source, false, None);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(600))]

    #[test]
    fn random_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        assert_no_panic(&bytes);
    }

    #[test]
    fn random_yaml_never_panics(text in "(title|steps|id|: |:|- |\n|  |\t|\\{|\\}|\\[|\\]|,|&a |\\*a|!!x |\\||>|'|\"|#|---|\\.\\.\\.|%|\\?|é|\r|\u{feff}|\u{0}|<<){0,60}") {
        assert_no_panic(text.as_bytes());
    }
}

#[test]
fn diagnostics_mask_passwords() {
    for text in [
        "password: s3cret",
        "\"password\": \"s3cret\"",
        "'password' : s3cret",
        "{user: 'root:s3cret'}",
        "{\"user\": \"root:s3cret\"}",
        "url: https://root:s3cret@a:1",
    ] {
        let source = SourceFile::new("a.yaml", text);
        let shown = render(&[Diagnostic::at(&source, 0..1, "wrong")], &source, false, None);
        assert!(!shown.contains("s3cret") && shown.contains("***"), "{shown}");
    }
}
