//! Secrets of a run reach the commands that need them, and are in no record, on no host and in no message.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::etcd::questions::World;
use crate::support::cli::{Cli, CliOutput};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::fakes::Fake;
use crate::support::{dns, wait_until};

const TOKEN: &str = "Tok3n-with-'quotes'-and $HOME";
const TYPED: &str = "typed at the terminal";

/// Uses a secret, says it aloud, and ends well only once it may.
const REGISTER: &str = r#"title: Register the cluster
parameters:
  token: {type: secret, help: Of the registry.}
steps:
  - id: register
    hosts: etcd-1
    do:
      host.run:
        script: 'printf %s "$TOKEN" >>WORK/got; echo "said $TOKEN"; echo "complained $TOKEN" >&2; test -e WORK/open'
        secrets: {TOKEN: "${{ token }}"}
        repeatable: true
    expect: [{command: {script: 'test -n "$AGAIN" && echo "$AGAIN"', secrets: {AGAIN: "${{ token }}"}}}]
    within: 5s
"#;

/// Every file below a folder that holds one of these texts, but for what the commands themselves have written into `work`.
fn holding(dir: &Path, texts: &[&str], but: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap().flatten() {
        let path = entry.path();
        let kind = entry.file_type().unwrap();
        if kind.is_dir() && path != but {
            found.extend(holding(&path, texts, but));
        } else if kind.is_file() {
            let content = fs::read(&path).unwrap_or_default();
            let content = String::from_utf8_lossy(&content);
            let holds = |text: &&str| content.contains(*text) || content.contains(&text.replace('\'', r"'\''"));
            found.extend(texts.iter().any(holds).then_some(path));
        }
    }
    found
}

/// stderr holds each of these, however it is wrapped.
#[track_caller]
fn says(ran: &CliOutput, parts: &[&str]) {
    let text = ran.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}

fn world(runbook: &str) -> World {
    let world = World::new();
    let work = world.0.work().display().to_string();
    world.0.write("book.yaml", &runbook.replace("WORK", &work));
    world
}

#[test]
fn a_secret_reaches_its_command_and_nothing_else() {
    let world = world(REGISTER);
    let cli = &world.0;
    let got = || fs::read_to_string(cli.work().join("got")).unwrap_or_default();
    let run = |words: &[&str]| {
        let ended = cli.command().env("API_TOKEN", TOKEN).args(words).output().unwrap();
        let message = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
        assert!(!message.contains("Tok3n"), "{words:?}: {message}");
        (ended.status.code().unwrap(), message)
    };
    let given = ["--set", "token=env:API_TOKEN"];
    for words in [["plan", "./book.yaml", "-vv"], ["run", "./book.yaml", "--manual"]] {
        let (code, message) = run(&[&words[..], &given].concat());
        assert_eq!(code, 0, "{message}");
        assert!(message.contains("env:API_TOKEN"), "{message}");
    }
    let (code, message) = run(&[&["run", "./book.yaml", "--yes", "-vv"], &given[..]].concat());
    assert_eq!((code, got().as_str()), (1, TOKEN), "{message}");
    assert!(message.contains("complained ****"), "{message}");
    // It continues if the variable is set, and only then.
    says(&cli.run(["resume", "--yes"]).code(3), &["env:API_TOKEN is not known", "set API_TOKEN"]);
    cli.write("open", "");
    let (code, message) = run(&["resume", "--yes"]);
    assert_eq!((code, got()), (0, TOKEN.repeat(2)), "{message}");
    assert!(run(&["runs", "show", "-o", "json"]).1.contains("said ****"));
    let root = cli.work().parent().unwrap().to_owned();
    assert_eq!(holding(&root, &["Tok3n"], &cli.work()), Vec::<PathBuf>::new());
}

#[test]
fn a_secret_is_asked_for_and_never_taken_from_a_command_line() {
    let world = world(REGISTER);
    let cli = &world.0;
    let refused = cli.run(["run", "./book.yaml", "--yes", "--set", &format!("token={TOKEN}")]).code(2);
    assert!(!refused.stderr.contains("Tok3n"), "{}", refused.stderr);
    says(&refused, &["is a secret", "token=env:VARIABLE"]);
    says(&cli.run(["run", "./book.yaml", "--yes"]).code(3), &["not a terminal", "token=file:PATH"]);
    assert!(!cli.work().join("got").exists(), "nothing was begun");
    cli.write("open", "");
    let mut terminal = world.terminal("run ./book.yaml --yes");
    terminal.wait_for_text("The secret from asked:token");
    terminal.send(&format!("{TYPED}\r"));
    terminal.wait_for_exit(0);
    assert_eq!(fs::read_to_string(cli.work().join("got")).unwrap(), TYPED);
    let root = cli.work().parent().unwrap().to_owned();
    assert_eq!(holding(&root, &[TYPED], &cli.work()), Vec::<PathBuf>::new());
}

#[test]
fn inventory_commands_appear_in_no_plan_or_journal() {
    const FROZEN: &str = "title: Freeze\nsteps:\n  - id: held\n    hosts: etcd-1\n    hold: {config.freeze: {}}\n    steps: [{id: look, do: {service.inspect: {}}}]\n";
    let world = world(FROZEN);
    let cli = &world.0;
    let own = fs::read_to_string(cli.dir("data").join("etcdops/playground/inventory.yaml")).unwrap();
    let with = |off: &str| {
        let freeze = format!("    freeze: {{on: 'echo gets --password Geh3im; true', off: '{off}'}}\n    hosts:\n");
        cli.write("etcdops.yaml", &own.replace("    hosts:\n", &freeze));
    };
    with("echo refused Geh3im >&2; false # --token Geh3im");
    let _ = cli.run(["plan", "./book.yaml", "--plan-out", "kept.plan"]).code(0);
    let kept = fs::read_to_string(cli.work().join("kept.plan")).unwrap();
    assert!(!kept.contains("Geh3im"), "{kept}");
    let failed = cli.run(["apply", "kept.plan", "--yes"]).code(1);
    let message = format!("{}{}", failed.stdout, failed.stderr);
    assert!(message.contains("refused ****") && !message.contains("Geh3im"), "{message}");
    // The commands are those that the inventory has now.
    with("touch $HOME/thawed");
    let _ = cli.run(["resume", "--yes"]).code(0);
    assert!(cli.dir("home").join("thawed").exists());
    let hosts = cli.dir("data");
    let records = [cli.dir("state"), hosts];
    for dir in records {
        let found = holding(&dir, &["Geh3im"], &cli.work());
        assert_eq!(found, Vec::<PathBuf>::new());
    }
}

/// A CLI whose `ssh` connects to nothing.
fn without_hosts() -> Cli {
    let mut cli = Cli::new();
    let ssh = cli.write("bin/ssh", "#!/bin/sh\nexit 255\n");
    fs::set_permissions(&ssh, fs::Permissions::from_mode(0o755)).unwrap();
    cli.set("PATH", &format!("{}:/usr/bin:/bin", ssh.parent().unwrap().display()));
    cli
}

fn tls_flags(etcds: &Etcds) -> Vec<String> {
    let ca = etcds.ca.as_ref().unwrap();
    let (cert, key) = ca.client();
    let files = [("cacert", &ca.certificate), ("cert", &cert), ("key", &key)];
    files.map(|(flag, path)| format!("--{flag}={}", path.display())).into()
}

#[tokio::test(flavor = "multi_thread")]
async fn init_keeps_tls_if_a_member_also_advertises_plain_http() {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 1, true, &[]);
    wait_until("etcd is healthy", || etcds.etcdctl(0, &["endpoint", "health"]).status.success());
    let (wire, heard) = Fake::recording().await;
    // init leaves out loopback URLs. On Linux 0.0.0.0 leads to loopback, too.
    let plain = format!("http://0.0.0.0:{}", wire.address.port());
    etcds.kill(0);
    etcds.nodes[0].advertised = Some(format!("{plain},{}", etcds.url(0)));
    etcds.start_again(0);
    wait_until("both URLs are advertised", || {
        String::from_utf8_lossy(&etcds.etcdctl(0, &["member", "list"]).stdout).contains(&plain)
    });
    etcds.control(0, &["user", "add", "root:Sekr3tPassw0rd"]);
    etcds.control(0, &["user", "grant-role", "root", "root"]);
    etcds.control(0, &["auth", "enable"]);
    let mut cli = without_hosts();
    cli.set("ETCDOPS_PASSWORD", "Sekr3tPassw0rd");
    let init = ["init", &etcds.url(0), "--user", "root", "--yes"].map(str::to_owned);
    let ran = cli.run(init.into_iter().chain(tls_flags(&etcds)));
    let inventory = fs::read_to_string(cli.dir("config").join("etcdops/etcdops.yaml")).unwrap();
    assert!(inventory.contains(&etcds.url(0)) && !inventory.contains("http://"), "{inventory}");
    let _ = ran.stdout_contains(&["1 of 1 member up"]);
    let _ = cli.run(["backup", "--yes"]).code(0);
    assert_eq!(String::from_utf8_lossy(&heard.lock().unwrap()), "", "the member was contacted without TLS");
}

#[tokio::test(flavor = "multi_thread")]
async fn discovery_does_not_fall_back_to_plain_http_if_tls_files_are_given() {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, true, &[]);
    wait_until("etcd is healthy", || etcds.etcdctl(0, &["endpoint", "health"]).status.success());
    let (wire, heard) = Fake::recording().await;
    let record = |name: &str, port| (name.to_owned(), vec![(0, 0, port, "localhost.".to_owned())]);
    let records = [
        record("_etcd-client._tcp.plain.test", wire.address.port()),
        record("_etcd-client-ssl._tcp.secure.test", etcds.nodes[0].client.number),
    ];
    let mut cli = without_hosts();
    cli.set("ETCDOPS_RESOLVER", &dns::serve(records.into()).await.to_string());
    let init = |domain: &str| {
        let words = ["init", "--yes", "--discovery-srv", domain].map(str::to_owned);
        cli.run(words.into_iter().chain(tls_flags(&etcds)))
    };
    says(&init("plain.test").code(3), &["_etcd-client-ssl._tcp.plain.test does not exist", "--endpoints http://"]);
    assert_eq!(*heard.lock().unwrap(), b"");
    let _ = init("secure.test").stdout_contains(&["discovery_srv: {domain: secure.test}", "1 of 1 member up"]);
}

/// etcd sorts a member's URLs, so the first one is the one without TLS.
#[test]
fn no_code_takes_the_first_advertised_client_url() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let found = holding(&source, &["client_urls.first()", "client_urls.iter().next()"], Path::new(""));
    assert_eq!(found, Vec::<PathBuf>::new(), "use UrlPolicy::pick");
}
