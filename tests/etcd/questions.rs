//! Questions on a real terminal: agreed to, declined, interrupted, typed; and the runs that come of them.

use std::time::Duration;

use etcdops::engine::run::confirmation::{Prompter, Question, QuestionKind};
use etcdops::ui::prompt::Prompt;
use etcdops::ui::screen::{ColorWhen, Screen};
use etcdops::ui::{OutputOptions, Ui};
use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::terminal::{ESC, MENU, PROCEED, Terminal, screen};
use crate::support::{etcd, hostile};

/// Changes something, then waits for what never comes.
const NEVER: &str = "\
title: Stop etcd-3 and wait in vain
steps:
  - {id: away, do: {leader.move: {away_from: etcd-3}}}
  - {id: stop, hosts: etcd-3, do: {service.stop: {}}}
  - id: vain
    do: {wait: {}}
    expect: [{service: {on: etcd-3, running: true}}]
    within: 1s
";

/// Changes a setting of etcd, then waits for what never comes.
const CONFIGURE: &str = "\
title: Change a setting and wait in vain
steps:
  - {id: write, hosts: etcd-3, do: {etcd.configure: {settings: {snapshot-count: \"4321\"}}}}
  - {id: vain, do: {wait: {}}, expect: [{command: {on: etcd-3, argv: [test, -e, /nonexistent]}}], within: 1s}
";

/// Says what it was given, through a host's shell.
/// A world with a playground of three members, taken down at the end.
pub struct World(pub Cli);

impl World {
    pub fn new() -> Self {
        let mut cli = Cli::new();
        cli.set("TERM", "xterm");
        cli.write("never.yaml", NEVER);
        let world = Self(cli);
        let etcd = etcd::binary_dir(etcd::DEFAULT_VERSION);
        let _ = world.0.run(["playground", "up", "--etcd", etcd.to_str().unwrap()]).code(0);
        world
    }

    pub fn runs(&self) -> Vec<Value> {
        let ran = self.0.run(["runs", "list", "-o", "json"]).code(0);
        let document: Value = serde_json::from_str(&ran.stdout).unwrap();
        assert_eq!(document["schema"], "etcdops/runs/v1");
        document["runs"].as_array().unwrap().clone()
    }

    /// The program on a terminal of its own.
    pub fn terminal(&self, words: &str) -> Terminal {
        self.terminal_with("", words)
    }

    /// The same with another environment, as `env` takes it.
    pub fn terminal_with(&self, settings: &str, words: &str) -> Terminal {
        self.terminal_of(80, settings, words)
    }

    fn terminal_of(&self, columns: u16, settings: &str, words: &str) -> Terminal {
        #[expect(clippy::disallowed_methods, reason = "tests start the program themselves")]
        let mut command = std::process::Command::new("bash");
        let program = crate::support::cli::binary_path().display();
        command
            .args(["--norc", "-c", &format!("env {settings} {program} {words}; echo \"code=$?.\"")])
            .env_clear()
            .envs(self.0.environment())
            .current_dir(self.0.work());
        Terminal::with_columns(command, columns)
    }
}

#[test]
fn only_an_explicit_yes_starts_a_run() {
    let world = World::new();
    let question = PROCEED;

    let mut unclear = world.terminal("restart etcd-1");
    let plan = unclear.wait_for_text(question);
    assert!(plan.contains("  1. Restart") && plan.contains("  Downtime   none"), "{plan}");
    assert!(!plan.contains("Members"), "the short plan: {plan}");
    unclear.send("p\r");
    unclear.wait_for_text("Members");
    let plan = unclear.wait_for_text(question);
    assert!(plan.contains("etcd-1: restart etcd"), "{plan}");
    unclear.send("perhaps\r");
    unclear.wait_for_text("Type y or n.");
    unclear.wait_for_text(question);
    unclear.send("\r");
    unclear.wait_for_text("declined; nothing was changed");
    unclear.wait_for_exit(4);

    let mut interrupted = world.terminal("restart etcd-1");
    interrupted.wait_for_text(question);
    interrupted.send("\x03");
    interrupted.wait_for_text("declined; nothing was changed");
    interrupted.wait_for_exit(4);

    // A pipe cannot answer; without a terminal there is no question.
    let mut piped = world.terminal("restart etcd-1 < <(yes)");
    piped.wait_for_text(question);
    piped.send("n\r");
    piped.wait_for_exit(4);
    let _ = world.0.run(["restart", "etcd-1"]).code(3).stderr_contains(&["not a terminal", "--yes"]);
    assert_eq!(world.runs(), [Value::Null; 0], "nothing was agreed to");

    for (settings, coloured, drawn) in
        [("-u NO_COLOR", true, true), ("NO_COLOR=1", false, true), ("-u NO_COLOR TERM=dumb", false, false)]
    {
        let mut agreed = world.terminal_with(settings, "restart etcd-1");
        let mut told = agreed.wait_for_text("p: full plan] ");
        agreed.send("y\r");
        told.push_str(&agreed.wait_for_exit(0));
        let words = anstream::adapter::strip_str(&told).to_string();
        assert!(words.contains("✓ Restarted etcd on etcd-1"), "{told}");
        assert_eq!(words.contains("Verifying the cluster"), drawn, "{settings}: {told}");
        assert_eq!(world.runs()[0]["state"], "done");
        assert_eq!(colours(&told), coloured, "{settings}: {told:?}");
        assert_eq!(told.contains('\x1b'), drawn, "{settings}: {told:?}");
        let told = world.terminal_with(settings, "health").wait_for_exit(0);
        assert_eq!(colours(&told), coloured, "{settings}: {told:?}");
        // The preview is drawn only if a host responds later than etcd.
        assert!(drawn || !told.contains('\x1b'), "{settings}: {told:?}");
    }
}

#[test]
fn a_member_is_chosen_with_the_arrow_keys_or_by_typing_and_a_menu_can_be_left() {
    let world = World::new();
    for (settings, columns) in [("", 80), ("NO_COLOR=1", 200), ("TERM=dumb", 80)] {
        for (typed, member) in [("\r", "etcd-1"), ("\x1b[B\r", "etcd-2"), ("3\r", "etcd-3"), ("cd-2\r", "etcd-2")] {
            let mut menu = world.terminal_of(columns, settings, "replace-member --no-backup");
            menu.wait_for_text(MENU);
            menu.send(typed);
            let shown = menu.wait_for_text("p: full plan] ");
            let plan = format!("Replace {member} with");
            assert!(shown.contains(&plan), "{settings} {typed:?}: {shown}");
            menu.send("n\r");
            menu.wait_for_exit(4);
        }
        for key in [ESC, "\x03"] {
            let mut left = world.terminal_of(columns, settings, "replace-member");
            left.wait_for_text(MENU);
            left.send(key);
            let mut shown = left.wait_for_text("declined; nothing was changed");
            shown.push_str(&left.wait_for_exit(4));
            let cursor = (shown.rfind("\x1b[?25h"), shown.rfind("\x1b[?25l"));
            assert!(cursor.0 >= cursor.1, "the cursor is back: {shown:?}");
        }
    }
    // A plan is for scripts too: nothing is asked.
    let bare = world.terminal("replace-member --plan").wait_for_exit(2);
    assert!(bare.contains("Members: etcd-1, etcd-2, etcd-3"), "{bare}");
    let bare = world.terminal("restart --plan").wait_for_exit(2);
    assert!(bare.contains("etcdops restart etcd-1"), "{bare}");
    assert_eq!(world.runs(), [Value::Null; 0]);
}

#[test]
fn a_command_without_its_host_asks_for_one() {
    let world = World::new();
    let mut menu = world.terminal("restart");
    let shown = menu.wait_for_text(MENU);
    assert!(shown.contains("Host to restart"), "{shown}");
    menu.send("cd-2\r");
    let shown = menu.wait_for_text("p: full plan] ");
    assert!(shown.contains("Restart etcd on etcd-2"), "{shown}");
    menu.send("n\r");
    menu.wait_for_exit(4);
    let home = world.terminal("").wait_for_exit(0);
    assert!(home.contains("3 of 3 members up") && home.contains("etcdops backup"), "{home}");
    let quiet = world.0.run(["stop", "etcd-3", "--yes", "-q"]).code(0);
    assert!(!quiet.stderr.contains("stop etcd"), "no plan: {}", quiet.stderr);
    a_digit_selects_the_member_whose_name_ends_with_it(&world);
    let mut home = world.terminal("");
    home.wait_for_text("etcdops start etcd-3");
    home.wait_for_text(MENU);
    home.send("start\r");
    home.wait_for_text("p: full plan] ");
    home.send("y\r");
    home.wait_for_exit(0);
    let _ = world.0.run(["health"]).code(0);
}

/// etcd-3 is stopped, so it is listed first, with an address that contains other digits.
fn a_digit_selects_the_member_whose_name_ends_with_it(world: &World) {
    for digit in ["1", "2", "3"] {
        let mut menu = world.terminal("replace-member --no-backup");
        menu.wait_for_text(MENU);
        let first = menu.wait_for_text("etcd-3  not listening");
        assert_eq!(first.trim(), ">", "a row starts with its name");
        menu.send(&format!("{digit}\r"));
        menu.wait_for_text(&format!("{digit}|"));
        menu.wait_for_text(&format!(" etcd-{digit}\r\n"));
        if digit == "3" {
            assert!(menu.wait_for_text("p: full plan] ").contains("Replace etcd-3 with"));
            menu.send("n\r");
        }
        // The quorum does not allow replacing a healthy member.
        menu.wait_for_exit(if digit == "3" { 4 } else { 3 });
    }
}

#[test]
fn password_prompt_does_not_count_toward_the_timeout() {
    let world = World::new();
    let mut asked = world.terminal("members -K --timeout 3s");
    asked.wait_for_text("Password of sudo on the hosts of playground");
    // Longer than the limit.
    std::thread::sleep(Duration::from_millis(3100));
    asked.send("abracadabra\r");
    asked.wait_for_text("etcd-1");
    asked.wait_for_exit(0);
}

/// Subcommands, names and values, one after another; the whole command is shown, to be typed the next time.
#[test]
fn command_prompts_for_each_missing_argument() {
    let world = World::new();
    let mut menu = world.terminal("runbooks");
    menu.wait_for_text(MENU);
    menu.send("show\r");
    let shown = menu.wait_for_text("Runbook name or file");
    assert!(shown.contains("$ etcdops runbooks show"), "{shown}");
    menu.wait_for_text(MENU);
    menu.send("move-lea\r");
    menu.wait_for_text("$ etcdops runbooks show move-leader");
    menu.wait_for_exit(0);

    let mut typed = world.terminal("update-member etcd-1");
    typed.wait_for_text("--peer-url <URL>: ");
    typed.send("http://127.0.0.1:1\r");
    typed.wait_for_text("$ etcdops update-member etcd-1 --peer-url http://127.0.0.1:1");
    typed.wait_for_text("p: full plan] ");
    typed.send("n\r");
    typed.wait_for_exit(4);

    let mut size = world.terminal("converge");
    size.wait_for_text("How many members should playground have?");
    size.wait_for_text(MENU);
    size.send("3\r");
    let shown = size.wait_for_text("playground has 3 members; nothing to do");
    assert!(shown.contains("current size; can lose 1"), "{shown}");
    size.wait_for_exit(0);
    what_cannot_be_reached_differs_all_the_same(&world);

    let mut left = world.terminal("runbooks show");
    left.wait_for_text(MENU);
    left.send(ESC);
    left.wait_for_text("declined; nothing was changed");
    left.wait_for_exit(4);
    let _ = world.terminal("upgrade --plan").wait_for_exit(2);
    let _ = world.0.run(["runbooks", "show"]).code(2).stderr_contains(&["<RUNBOOK>"]);
}

/// No host is free, and nothing says how another version gets onto the hosts.
fn what_cannot_be_reached_differs_all_the_same(world: &World) {
    let told = |words: &str, code: i32, parts: &[&str]| {
        let ran = world.0.run(words.split(' ')).code(code);
        // Long lines are broken.
        let message = ran.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in parts {
            assert!(message.contains(part), "{words}: no `{part}` in {message}");
        }
    };
    let short = "new members needed: 2";
    told("converge --members 5 --plan", 7, &["declared: 5 members; found: 3 voters", short, "nothing was changed"]);
    told("converge --members 5 --yes", 3, &[short]);
    told("converge --to 3.9 --plan", 7, &["declared: etcd 3.9; found: ", "Give --binaries DIR"]);
    // The flag of the hint is one of this command.
    told("converge --to 3.9 --binaries /nowhere --yes", 3, &["/nowhere"]);
    told("converge --members 3 --binaries /nowhere --yes", 2, &["--to"]);
}

#[test]
fn progress_lines_are_replaced_by_their_results() {
    let world = World::new();
    for columns in [80, 200] {
        let shown = world.terminal_of(columns, "", "restart etcd-1 --yes").wait_for_exit(0);
        assert!(shown.contains("Restarting etcd on etcd-1"), "{shown}");
        let lines = screen(&shown, usize::from(columns));
        let done = lines.iter().filter(|line| line.contains('✓')).count();
        assert!(done > 0, "{lines:#?}");
        let is_progress = |line: &&String| line.contains(|letter| ('\u{2800}'..='\u{28ff}').contains(&letter));
        assert_eq!(lines.iter().find(is_progress), None, "{lines:#?}");
    }
}

fn ask_for_one_second() {
    let (ui, _) = Ui::captured(OutputOptions::default(), Screen::detect(ColorWhen::Auto));
    let mut prompt = Prompt::new(&ui);
    prompt.timeout = Duration::from_secs(1);
    let question = Question { text: "Delete it?".to_owned(), kind: QuestionKind::YesNo, detail: Vec::new() };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    println!("{:?}", runtime.block_on(prompt.ask(&question)));
    // For a key that comes too late.
    std::thread::sleep(Duration::from_secs(1));
}

#[test]
fn a_question_without_an_answer_ends_and_restores_the_terminal() {
    // The test runs itself again on a terminal, and asks the question there.
    if std::env::var_os("ETCDOPS_TEST_ASKS").is_some() {
        return ask_for_one_second();
    }
    #[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
    let mut command = std::process::Command::new("bash");
    let tests = std::env::current_exe().unwrap();
    let one = "--nocapture --exact etcd::questions::a_question_without_an_answer_ends_and_restores_the_terminal";
    let line = format!("{} {one}; echo \"code=$?.\"; stty -a", tests.display());
    command.args(["--norc", "-c", &line]).env("TERM", "xterm").env("ETCDOPS_TEST_ASKS", "1");
    let mut terminal = Terminal::spawn(command);
    terminal.wait_for_text("[y/N] ");
    terminal.wait_for_text("TimedOut");
    terminal.send("x");
    terminal.wait_for_text("code=0.");
    let modes = terminal.read_to_end();
    assert!(modes.contains("isig icanon"), "{modes}");
}

/// Whether a sequence of the terminal that ends with `m` is in the text.
fn colours(text: &str) -> bool {
    let mut sequences = text.split("\x1b[").skip(1);
    sequences.any(|rest| rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').starts_with('m'))
}

#[test]
fn unknown_names_get_suggestions_and_values_reach_the_shell_verbatim() {
    let world = World::new();
    for (words, message) in [
        ("restart etcd-22 --yes", "host `etcd-22` not found in the inventory (hosts: etcd-1,"),
        ("debug-log status ETCD-3", "did you mean `etcd-3`?"),
        ("add-member etcd_1 --yes", "host `etcd_1` not found in the inventory; did you mean `etcd-1`?"),
        ("logs ectd-3", "did you mean `etcd-3`?"),
        ("restart etcd-1 --dead ectd-3 --yes", "did you mean `--dead etcd-3`"),
        ("remove-member etcd-33 --yes", "member `etcd-33` not found (members: etcd-1,"),
        ("replace-member etcd_2 --yes", "member `etcd_2` not found; did you mean `etcd-2`?"),
        ("promote-member etcd-11 --yes", "member `etcd-11` not found (members: etcd-1,"),
        ("health --cluster playgruond", "did you mean `--cluster playground`?"),
    ] {
        let ran = world.0.run(words.split(' ')).code(2).stderr_contains(&[message]);
        assert!(!ran.stderr.contains("default of"), "one mistake is told once: {}", ran.stderr);
    }
    assert_eq!(world.runs(), [Value::Null; 0]);

    world.0.write("say.yaml", hostile::SAY);
    let set = format!("text={}", hostile::text("gotcha"));
    let ran = world.0.run(["run", "./say.yaml", "--set", &set, "--yes", "-o", "json"]).code(0);
    hostile::assert_printed_verbatim(&ran.stdout, "gotcha");
    let shown = world.0.run(["run", "./say.yaml", "--set", &set, "--manual"]).code(0);
    assert!(shown.stdout.contains("touch gotcha"), "{}", shown.stdout);
    for dir in [world.0.work(), "/".into()] {
        assert!(!dir.join("gotcha").exists(), "{}", dir.display());
    }
}

#[test]
fn failed_run_is_listed_shown_and_abandoned_after_a_typed_confirmation() {
    let world = World::new();
    let _ = world.0.run(["run", "./never.yaml", "--yes"]).code(1).stderr_contains(&["etcdops resume"]);
    let run = &world.runs()[0];
    assert_eq!((&run["state"], &run["resumable"]), (&"failed".into(), &true.into()), "{run}");
    let id = run["id"].as_str().unwrap();

    let _ = world.0.run(["runs", "list"]).code(0).stdout_contains(&[id, "failed", "2/3"]).stderr_contains(&["resume"]);
    let _ = world.0.run(["runs", "show", id]).code(0).stdout_contains(&["etcd-3: stop etcd", "✗", "(failed)"]);
    let lines = world.0.run(["runs", "show", "-o", "json"]).code(0).stdout;
    for (number, line) in lines.lines().enumerate() {
        let event: Value = serde_json::from_str(line).unwrap();
        assert_eq!(event["seq"], number + 1);
        assert_eq!(event["run"], id);
    }
    let _ = world.0.run(["runs", "show", "zzzz"]).code(2).stderr_contains(&["no run is called `zzzz`"]);
    let _ = world.0.run(["runs", "abandon", id]).code(3).stderr_contains(&["not a terminal", "--yes"]);

    // The run knows its cluster, also if there are several.
    world.0.write(
        "etcdops.yaml",
        "clusters: {a: {endpoints: ['http://127.0.0.1:1']}, b: {endpoints: ['http://127.0.0.1:2']}}",
    );
    let _ = world.0.run(["resume", id, "--yes"]).code(1).stderr_contains(&["only after a repair"]);
    // It has failed and holds nothing: the cure is not blocked.
    let _ = world.0.run(["start", "etcd-3", "--yes", "--cluster", "playground"]).code(0);
    let mut asked = world.terminal(&format!("runs abandon {id}"));
    asked.wait_for_text("Type playground: ");
    asked.send("yes\r");
    asked.wait_for_text("Type `playground` to proceed");
    // Input before the question appears again does not count.
    asked.wait_for_text("Type playground: ");
    asked.send("playground\r");
    asked.wait_for_text("Abandoned run");
    asked.wait_for_exit(0);
    let state = world.runs().into_iter().find(|run| run["id"] == id).map(|run| run["state"].clone());
    assert_eq!(state, Some("abandoned".into()));
    let _ = world.0.run(["resume", id, "--yes"]).code(3).stderr_contains(&["abandoned"]);
    // It leaves nothing that blocks the next run.
    let _ = world.0.run(["restart", "etcd-3", "--yes", "--cluster", "playground"]).code(0);
}

#[test]
fn abandon_names_the_changed_settings_and_the_command_that_reverts_them() {
    let world = World::new();
    let file = world.0.dir("data").join("etcdops/playground/hosts/etcd-3/env");
    let text = || std::fs::read_to_string(&file).unwrap();
    let before = text();
    world.0.write("configure.yaml", CONFIGURE);
    let _ = world.0.run(["run", "./configure.yaml", "--yes"]).code(1);
    assert!(text().contains("ETCD_SNAPSHOT_COUNT=4321"), "{}", text());
    let run = world.runs()[0]["id"].as_str().unwrap().to_owned();

    let told = world.0.run(["runs", "abandon", &run, "--yes"]).code(0);
    let message = told.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in ["etcd-3: the run changed $ROOT/", &format!("state/{run}/replaced/"), "then: etcdops restart etcd-3"] {
        assert!(message.contains(part), "{part}: {message}");
    }
    let (_, command) = told.stderr.split_once("to revert it, run on etcd-3: ").expect("the command");
    let command = command.lines().next().unwrap().replace("$ROOT", &world.0.work().parent().unwrap().to_string_lossy());
    #[expect(clippy::disallowed_methods, reason = "a shell types what is shown")]
    let ended = std::process::Command::new("bash").args(["-ec", &command]).status().unwrap();
    assert!(ended.success(), "{command}");
    assert_eq!(text(), before);
    let again = world.0.run(["runs", "abandon", &run, "--yes"]).code(0);
    assert!(!again.stderr.contains("the run changed"), "it is as before: {}", again.stderr);
}
