use super::*;
use proptest::prelude::*;
use serde_json::json;

fn context() -> [(&'static str, EngineValue); 4] {
    [
        ("host", json!({"name": "etcd-1", "peer_url": "https://[::1]:2380", "port": 2379, "user": null})),
        ("cluster", json!({"members": ["a", "b"], "has_learners": false})),
        ("big", json!(u64::MAX)),
        ("text", json!("a 'b' $(c)")),
    ]
    .map(|(name, value)| (name, value.into()))
}

/// The values of all expressions in a text.
fn eval_template(text: &str) -> Result<Vec<Value>, ExprError> {
    let template = Template::parse(text)?;
    let value = |(expr, start): (&Expr, usize)| expr.eval_with(&context()).map_err(|error| error.shifted(start));
    template.expressions().map(value).collect()
}

fn eval_expr(text: &str) -> Result<Value, ExprError> {
    Expr::parse(text)?.eval_with(&context())
}

#[test]
fn the_names_in_a_slice_are_references() {
    for (text, references) in [
        ("cluster.members[:1]", &["cluster.members"][..]),
        ("a[b:]", &["a", "b"]),
        ("(a + b)[::c] | first", &["a", "b", "c"]),
        ("[{'x:': a[1:b[:]]}, '[:]']", &["a", "b"]),
    ] {
        assert_eq!(Expr::parse(text).unwrap().references(), references, "{text}");
    }
    assert_eq!(eval_expr("cluster.members[:1]").unwrap(), json!(["a"]));
}

#[test]
fn templates_separate_literals_from_expressions() {
    for text in ["", "plain", "${HOME:-x} {{ x }} {% if %} {# c #}", " \n\t é }} ", "$", "${", "a\\nb\n"] {
        assert!(Template::parse(text).unwrap().is_literal(), "{text}");
    }
    let text = "\n mv ${{ host.name }}.old ${{text}}!";
    let found = Template::parse(text).unwrap();
    let written: Vec<&str> = found.expressions().map(|(expr, start)| &text[start..][..expr.as_str().len()]).collect();
    assert_eq!(written, [" host.name ", "text"]);
    assert_eq!(eval_template(text), Ok(vec![json!("etcd-1"), json!("a 'b' $(c)")]));
}

#[test]
fn a_value_keeps_its_type() {
    for (text, value) in [
        ("${{ cluster.members }}", json!(["a", "b"])),
        ("${{host.port}}", json!(2379)),
        ("${{ cluster.has_learners }}", json!(false)),
        ("${{ host.user }}", Value::Null),
        ("${{ big }}", json!(u64::MAX)),
        ("${{ {'a': {'b': '}}'}} }}", json!({"a": {"b": "}}"}})),
        ("${{ cluster.members | join(' ') }}", json!("a b")),
    ] {
        assert_eq!(eval_template(text), Ok(vec![value]));
    }
}

#[test]
fn undefined_names_are_reported_with_a_span() {
    let text = "name ${{ host.nmae }} end";
    let error = eval_template(text).unwrap_err();
    assert!(error.message.contains("`host.nmae` has no value"), "{error}");
    assert!(text[error.range].contains("host.nmae"));
    for text in ["nothing", "nothing.x", "[host.nope]", "{'a': nothing}", "not nothing", "'a' ~ nope"] {
        assert!(eval_expr(text).is_err(), "{text}");
    }
    assert_eq!(eval_expr("nothing | default('x')"), Ok(json!("x")));
    assert_eq!(eval_expr("nothing is defined"), Ok(json!(false)));
}

#[test]
fn unknown_names_are_found_when_parsing() {
    for (text, name) in [
        ("a | lenght", "lenght"),
        ("a is defned", "defned"),
        ("a is not defned", "defned"),
        ("now()", "now"),
        ("env('HOME')", "env"),
        ("debug()", "debug"),
        ("a | urlencode", "urlencode"),
        ("x if rnage(3) else y", "rnage"),
    ] {
        let error = Expr::parse(text).unwrap_err();
        assert!(error.message.contains(&format!("`{name}`")), "{error}");
        assert_eq!(&text[error.range], name);
    }
    assert_eq!(Expr::parse("a | lenght").unwrap_err().hint.unwrap(), "did you mean `length`?");
    for good in [
        "a and (b)",
        "not (a)",
        "a in (b)",
        "'x | nope' ~ a",
        "range(3)",
        "a | length > 1",
        "a if (b) else (c)",
        "x is not none",
        "a.b('c') if false else 1",
    ] {
        assert!(Expr::parse(good).is_ok(), "{good}");
    }
}

#[test]
fn every_listed_name_exists_in_the_engine() {
    for (name, _) in FILTERS {
        assert_eq!(eval_expr(&format!("'{name}' is filter")), Ok(json!(true)), "{name}");
    }
    for name in TESTS.split(' ') {
        assert_eq!(eval_expr(&format!("'{name}' is test")), Ok(json!(true)), "{name}");
    }
}

#[test]
fn syntax_error_spans_are_relative_to_the_template() {
    let text = "é ${{ host.name + }} x";
    let error = Template::parse(text).unwrap_err();
    assert!(error.range.start >= 6 && error.range.end <= text.len(), "{error:?}");
    let open = Template::parse("a ${{ b").unwrap_err();
    assert_eq!(open.range, 2..5);
    assert!(Template::parse("${{ }}").unwrap_err().message.contains("empty"));
}

#[test]
fn references_are_dotted_paths() {
    let template = Template::parse("${{ steps.add.id }}-${{ host.name | default(run.id) }}").unwrap();
    assert_eq!(template.references(), ["host.name", "run.id", "steps.add.id"]);
    assert_eq!(Expr::parse("range(3)").unwrap().references(), Vec::<String>::new());
}

#[test]
fn expression_size_and_depth_are_limited() {
    for (open, close) in [("(", ")"), ("[", "]"), ("not ", ""), ("-", ""), ("1+", ""), ("x.a if ", "")] {
        for times in [MAX_EXPRESSION_LEN / open.len() / 2 - 2, 100_000] {
            let text = format!("{}1{}", open.repeat(times), close.repeat(times));
            // Only the returned result matters.
            let _ = Expr::parse(&text).and_then(|expr| expr.eval_with(&context()));
        }
    }
    assert!(Expr::parse(&format!("1{}", "+1".repeat(100_000))).is_err());
    assert!(eval_expr("range(99999) | map('string') | join | length").is_ok());
}

proptest! {
    #[test]
    fn arbitrary_input_never_panics(text in "([${}|()'\"a-z. éis\\[\\],~*0-9]|\\$\\{\\{|\\}\\}){0,40}") {
        if let Err(error) = eval_template(&text) {
            prop_assert!(text.get(error.range).is_some());
        }
        if let Err(error) = eval_expr(&text) {
            prop_assert!(text.get(error.range).is_some());
        }
    }
}
