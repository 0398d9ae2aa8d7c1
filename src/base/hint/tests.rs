use super::*;

fn suggestion(argv: &[&str], when: Option<&str>, runnable: bool) -> Suggestion {
    Suggestion { argv: argv.iter().map(ToString::to_string).collect(), when: when.map(str::to_owned), runnable }
}

#[test]
fn a_hint_renders_as_text_and_keeps_its_commands_as_data() {
    let hint = Hint::from(etcdops("start").arg("etcd 2"))
        .line(Hint::when(etcdops("logs") + " shows why; then", etcdops("certs renew").arg("--client")))
        .line(Hint::when("on a new host", etcdops("add-member").placeholder("HOST")));
    assert_eq!(
        hint.to_string(),
        "etcdops start 'etcd 2'\netcdops logs shows why; then: etcdops certs renew --client\n\
         on a new host: etcdops add-member HOST"
    );
    assert_eq!(
        hint.suggestions(),
        [
            suggestion(&["etcdops", "start", "etcd 2"], None, true),
            suggestion(&["etcdops", "logs"], None, false),
            suggestion(&["etcdops", "certs", "renew", "--client"], Some("etcdops logs shows why; then"), true),
            suggestion(&["etcdops", "add-member", "HOST"], Some("on a new host"), false),
        ]
    );
}

#[test]
fn commands_are_not_parsed_from_prose() {
    let hint = Hint::text("the log says: etcdops stop etcd-1");
    assert_eq!((hint.suggestions(), hint.first_step()), (Vec::new(), None));
}

#[test]
fn only_an_unconditional_command_is_a_first_step() {
    let start = || etcdops("start").arg("etcd-1");
    assert_eq!(Hint::from(start()).line("then wait").first_step(), Some(&start()));
    assert_eq!(Hint::when("if it is stopped", start()).first_step(), None);
    assert_eq!((start() + ", which removes the override").first_step(), None);
}

#[test]
fn conditions_nest_and_lines_join() {
    let inner = Hint::when("if it failed", etcdops("resume")).line(etcdops("health"));
    assert_eq!(Hint::when("later", inner.clone()).to_string(), "later: if it failed: etcdops resume\netcdops health");
    let joined = inner.on_one_line();
    assert_eq!(joined.to_string(), "if it failed: etcdops resume; etcdops health");
    assert!(joined.suggestions().iter().all(|suggestion| !suggestion.runnable));
}

#[test]
fn a_variable_becomes_a_list_in_prose_and_arguments_in_commands() {
    let template = Hint::when("free space on {host}, then", etcdops("start").arg("{host}"));
    let filled = template.fill("{host}", &["a", "b c"]);
    assert!(template.has_variable("{host}") && !filled.has_variable("{host}"));
    assert_eq!(filled.to_string(), "free space on a, 'b c', then: etcdops start a 'b c'");
    assert_eq!(filled.suggestions()[0].argv, ["etcdops", "start", "a", "b c"]);
}
