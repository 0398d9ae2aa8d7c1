//! Completion in real interactive shells, each on a terminal of its own.

use std::time::{Duration, Instant};

use crate::support::cli::{Cli, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::terminal::Terminal;

const PROMPT: &str = "READY> ";

const INVENTORY: &str = "\
clusters:
  tools-k8s:
    endpoints: ['https://tools-k8s-etcd-01:2379', 'https://tools-k8s-etcd-02:2379']
  paws:
    endpoints: ['https://paws-etcd-01:2379']
";

/// A runbook with parameters, as a file of the operator's own.
const RUNBOOK: &str = "\
title: Say something
parameters:
  greeting: {type: text, default: \"'hello'\"}
  host: {type: host}
  who: {type: member}
  loud: {type: bool, default: 'false'}
steps:
  - {id: say, do: {note: {text: hello}}}
";

/// The files that a look at the cluster leaves behind.
const RECORD: &str = r#"{"schema":"etcdops/record/v1","cluster":"tools-k8s","cluster_id":"cdf818c672c70bdf",
"at":"2026-11-20T13:04:05Z","revision":7,"hosts":[],"members":[{"id":"8211f1d0f64f3269","name":"first-member",
"peer_urls":[],"client_urls":[],"learner":false}]}"#;

fn world() -> Cli {
    let mut cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    cli.write("say.yaml", RUNBOOK);
    cli.write("../config/etcdops/runbooks/own-say.yaml", RUNBOOK);
    cli.write("../cache/etcdops/tools-k8s.json", RECORD);
    cli.write("../state/etcdops/runs/2026-11-20-1304-k3f9/journal.jsonl", "{}\n");
    cli.write("bin/empty", "");
    let bin = cli.work().join("bin");
    std::os::unix::fs::symlink(binary_path(), bin.join("etcdops")).unwrap();
    cli.set("PATH", &format!("{}:/usr/local/bin:/usr/bin:/bin", bin.display()));
    cli.set("TERM", "xterm");
    cli
}

struct Shell(Terminal);

impl Shell {
    /// Starts a shell without its own configuration, and loads the completion as the help says.
    #[expect(clippy::disallowed_methods, reason = "tests start the shells themselves")]
    fn start(cli: &Cli, name: &str) -> Self {
        let (arguments, prompt, load): (&[&str], &str, &str) = match name {
            "bash" => (
                &["--norc", "--noprofile", "-i"],
                "bind 'set enable-bracketed-paste off'; PS1='REA''DY> '",
                "source <(etcdops completions bash)",
            ),
            "zsh" => (
                &["-f", "-i"],
                "unset zle_bracketed_paste; PS1='REA''DY> '",
                "autoload -U compinit && compinit -u -D && source <(etcdops completions zsh)",
            ),
            _ => (
                &["--no-config", "-i"],
                "function fish_prompt; printf 'REA%s' 'DY> '; end; set fish_autosuggestion_enabled 0",
                "etcdops completions fish | source",
            ),
        };
        let mut command = std::process::Command::new(name);
        command.args(arguments).env_clear().envs(cli.environment()).current_dir(cli.work());
        let mut shell = Self(Terminal::spawn(command));
        shell.line(prompt);
        shell.line(load);
        shell
    }

    fn line(&mut self, text: &str) {
        self.0.send(&format!("{text}\r"));
        self.0.wait_for_text(PROMPT);
    }

    /// Types the beginning of a command, presses TAB, and returns the words of the result.
    fn complete(&mut self, typed: &str) -> String {
        // The answer is known by its brackets; the typed text has none.
        self.0.send(&format!("{typed}\t"));
        self.0.send("\x01printf '<%s>' \x05 ; echo '|''E'\r");
        let shown = self.0.wait_for_text("|E");
        self.0.wait_for_text(PROMPT);
        let words = shown.lines().last().unwrap_or_default();
        let start = words.rfind("<etcdops").unwrap_or_else(|| panic!("no words after `{typed}`:\n{shown}"));
        words[start..].replace("><", " ").trim_matches(['<', '>']).to_owned()
    }
}

fn completes_everything(name: &str) {
    let cli = world();
    let mut shell = Shell::start(&cli, name);
    let expected = [
        ("etcdops comple", "etcdops completions"),
        ("etcdops completions ba", "etcdops completions bash"),
        ("etcdops recover --fo", "etcdops recover --force-new-cluster"),
        ("etcdops --clu", "etcdops --cluster"),
        ("etcdops config show --cluster too", "etcdops config show --cluster tools-k8s"),
        ("etcdops config --cluster pa", "etcdops config --cluster paws"),
        // The colon and the slash break words in bash.
        (
            "etcdops config show --cluster paws --endpoints https://paws-etcd-01:2",
            "etcdops config show --cluster paws --endpoints https://paws-etcd-01:2379",
        ),
        ("etcdops restart --cluster paws paws", "etcdops restart --cluster paws paws-etcd-01"),
        ("etcdops runs show 2026-11", "etcdops runs show 2026-11-20-1304-k3f9"),
        ("etcdops run own", "etcdops run own-say"),
        ("etcdops run say.y", "etcdops run say.yaml"),
        ("etcdops certs replace-ca --ca-key say.y", "etcdops certs replace-ca --ca-key say.yaml"),
        ("etcdops run own-say --set gr", "etcdops run own-say --set greeting="),
        ("etcdops run own-say --set loud=f", "etcdops run own-say --set loud=false"),
        (
            "etcdops run own-say --cluster paws --set host=pa",
            "etcdops run own-say --cluster paws --set host=paws-etcd-01",
        ),
        (
            "etcdops run own-say --cluster tools-k8s --set who=fir",
            "etcdops run own-say --cluster tools-k8s --set who=first-member",
        ),
    ];
    for (typed, whole) in expected {
        assert_eq!(shell.complete(typed), whole, "{name}: {typed}");
    }
    // The shell expands the tilde only if the completion has left it unquoted.
    cli.write("../home/ca.crt", "");
    let whole = format!("etcdops health --cacert {}/ca.crt", cli.dir("home").display());
    assert_eq!(shell.complete("etcdops health --cacert ~/ca."), whole, "{name}");
}

#[test]
fn bash_completes_words_names_and_urls() {
    completes_everything("bash");
}

#[test]
fn zsh_completes_words_names_and_urls() {
    completes_everything("zsh");
}

#[test]
fn fish_completes_words_names_and_urls() {
    completes_everything("fish");
}

#[test]
fn errors_are_never_printed_at_the_prompt() {
    for name in ["bash", "zsh", "fish"] {
        let cli = world();
        let mut shell = Shell::start(&cli, name);
        // A broken inventory, then no program at all.
        cli.write("etcdops.yaml", "clusters: [\t");
        assert_eq!(shell.complete("etcdops config show --cluster x"), "etcdops config show --cluster x", "{name}");
        std::fs::remove_file(cli.work().join("bin/etcdops")).unwrap();
        assert_eq!(shell.complete("etcdops conf"), "etcdops conf", "{name}");
    }
}

/// The candidates for a line, in the way of zsh and fish.
fn offered(cli: &Cli, words: &[&str]) -> Vec<String> {
    let output = cli.command().env("ETCDOPS_COMPLETE", "fish").args(["--", "etcdops"]).args(words).output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.split('\t').next().unwrap().to_owned()).collect()
}

#[test]
fn names_come_from_the_inventory_and_local_directories() {
    let cli = world();
    assert_eq!(offered(&cli, &["config", "--cluster", ""]), ["tools-k8s", "paws"]);
    assert_eq!(offered(&cli, &["config", "--cluster", "zzz"]), [""; 0]);
    assert_eq!(offered(&cli, &["runs", "show", ""]), ["2026-11-20-1304-k3f9"]);
    let runbooks = offered(&cli, &["run", ""]);
    for name in ["own-say", "restart", "debug-log-on", "say.yaml"] {
        assert!(runbooks.contains(&name.to_owned()), "no {name} in {runbooks:?}");
    }
    assert_eq!(offered(&cli, &["run", "own-say", "--set", ""]), ["greeting=", "host=", "loud=", "who="]);
    assert_eq!(offered(&cli, &["run", "own-say", "--cluster", "tools-k8s", "--set", "who="]), ["who=first-member"]);
    assert_eq!(offered(&cli, &["replace-member", "--cluster", "tools-k8s", ""]), ["first-member"]);
    assert_eq!(offered(&cli, &["settings", "set", "quota"]), ["quota-backend-bytes="]);
    assert_eq!(offered(&cli, &["settings", "unset", "quota"]), ["quota-backend-bytes"]);
    assert_eq!(offered(&cli, &["health", "--ignore", "run-unf"]), ["run-unfinished"]);
    assert_eq!(offered(&cli, &["help", "ex"]), ["exit-codes"]);
}

/// Nothing is known of the members, and what listens never answers.
#[test]
fn completion_does_not_wait_for_an_unresponsive_etcd() {
    let cli = world();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    // Waiting for this timeout would exceed the time limit of the test.
    cli.write("etcdops.yaml", &format!("clusters: {{silent: {{endpoints: ['{url}'], timeout: 1h}}}}\n"));
    assert_eq!(offered(&cli, &["run", "own-say", "--set", "who="]), ["who=127.0.0.1"]);
}

/// An earlier look has told them: etcd is not even connected to, be it out of reach or not.
#[test]
fn known_members_are_completed_without_a_connection() {
    let cli = world();
    let etcd = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    etcd.set_nonblocking(true).unwrap();
    let url = format!("http://{}", etcd.local_addr().unwrap());
    cli.write("etcdops.yaml", &format!("clusters: {{tools-k8s: {{endpoints: ['{url}']}}}}\n"));
    assert_eq!(offered(&cli, &["run", "own-say", "--set", "who=f"]), ["who=first-member"]);
    assert_eq!(offered(&cli, &["config", "--cluster", "t"]), ["tools-k8s"]);
    let asked = etcd.accept().map_err(|error| error.kind());
    assert_eq!(asked.err(), Some(std::io::ErrorKind::WouldBlock));
}

/// Nothing is known of the members, and etcd answers.
#[test]
fn unknown_members_are_queried_and_cached() {
    let cli = world();
    let etcd = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    cli.write("etcdops.yaml", &format!("clusters: {{here: {{endpoints: ['{}']}}}}\n", etcd.url(0)));
    let deadline = Instant::now() + Duration::from_secs(30);
    let name = loop {
        let found = offered(&cli, &["run", "own-say", "--set", "who="]);
        // A busy machine may need a second TAB.
        if found != ["who=127.0.0.1"] || Instant::now() > deadline {
            break found;
        }
    };
    assert!(name.len() == 1 && name != ["who=127.0.0.1"], "{name:?}");
    drop(etcd);
    assert_eq!(offered(&cli, &["run", "own-say", "--set", "who="]), name, "kept for when etcd is away");
}
