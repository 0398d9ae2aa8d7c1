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

fn format_split(hint: &Hint) -> (String, String) {
    let NextStep { step, alternatives } = hint.split_next_step();
    (step.to_string(), alternatives.to_string())
}

#[test]
fn a_command_waits_for_the_repair_before_it() {
    let start = || etcdops("start").arg("a");
    let same_line = Hint::repair("Free space").and_run(start());
    assert_eq!(same_line.to_string(), "Free space, then run: etcdops start a");
    assert_eq!(same_line.command_to_run_now(), None);
    assert_eq!(same_line.repair_before_command(), Some(Hint::repair("Free space")));

    assert_eq!(Hint::repair("Free space").then(start()).to_string(), "Free space\nThen run: etcdops start a");
    assert_eq!(Hint::after("when it is back", start()).command_to_run_now(), None);
}

#[test]
fn lines_keep_the_step_apart_from_the_alternatives() {
    let hint = Hint::from(etcdops("start"))
        .otherwise(Hint::when("if it is gone", etcdops("replace-member")))
        .or(Hint::repair("Unplug it").then(etcdops("recover")));
    let alternatives = "if it is gone: etcdops replace-member\nor unplug it\nThen run: etcdops recover";

    assert_eq!(format_split(&hint), ("etcdops start".to_owned(), alternatives.to_owned()));
    assert_eq!(hint.lines().collect::<Hint>(), hint);
    assert_eq!(serde_json::from_value::<Hint>(serde_json::json!(hint)).unwrap(), hint);
}

#[test]
fn merged_hints_have_every_repair_before_the_command_and_the_alternatives() {
    let advise = |host: &str| Hint::repair(format!("free space on {host}")).then(same_command()).or("wait");
    let merged = Hint::merge([advise("a"), advise("b")]);

    let step = "free space on a\nfree space on b\nthen run the command again";
    assert_eq!(format_split(&merged), (step.to_owned(), "or wait".to_owned()));
}

#[test]
fn a_repetition_names_the_command_and_still_waits_for_the_repair() {
    let hint = Hint::repair("set A").and_run(same_command());
    assert_eq!((hint.to_string().as_str(), hint.commands().count()), ("set A, then run the command again", 0));

    let spelled = hint.spell_out_repetition(&etcdops("defrag"));
    assert_eq!((spelled.to_string().as_str(), spelled.command_to_run_now()), ("set A, then run: etcdops defrag", None));
}

#[test]
fn arguments_are_quoted_only_where_a_shell_needs_it() {
    let command = etcdops("settings set").args(["a=1", "b=x y", "$c=1"]);
    assert_eq!(command.to_string(), "etcdops settings set a=1 'b=x y' '$c=1'");
}
