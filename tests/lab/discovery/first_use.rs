//! A new user goes from a bastion without an inventory to a replaced member. The test prints the effort.

use std::path::Path;
use std::time::Instant;

use crate::support::lab::{Finished, Lab};
use crate::support::membership::{names, wait_until_serving};
use crate::support::terminal::{MENU, Terminal, keys, screen};

const ETCDOPS: &str = env!("CARGO_BIN_EXE_etcdops");

/// A bastion where etcdops has no inventory, and ssh works with the lab's configuration.
struct Newcomer<'a> {
    lab: &'a Lab,
    questions: usize,
    lines: usize,
}

impl Newcomer<'_> {
    fn command(&self, line: &str) -> std::process::Command {
        let shell = format!("unset ETCDOPS_CONFIG; {ETCDOPS} {line}; echo \"code=$?.\"");
        self.lab.bastion().command("bash", &["--norc", "-c", &shell])
    }

    /// Types a command, and answers its questions; gives what was shown.
    #[track_caller]
    fn types(&mut self, line: &str, responses: &[(&str, &str)], code: u8) -> String {
        let mut terminal = Terminal::with_columns(self.command(line), 100);
        let mut shown = String::new();
        for (question, response) in responses {
            shown.push_str(&terminal.wait_for_text(question));
            terminal.send(&keys(response));
        }
        shown.push_str(&terminal.wait_for_exit(code));
        self.questions += responses.len();
        // Progress lines are redrawn, and count once.
        self.lines += screen(&shown, 100).len();
        shown
    }

    /// Runs a command without a terminal, and asserts its exit code. Returns its standard error as one line.
    #[track_caller]
    fn runs(&self, line: &str, code: u8) -> String {
        let ended: Finished = self.command(line).output().unwrap().into();
        assert!(ended.stdout.ends_with(&format!("code={code}.\n")), "{ended:#?}");
        ended.stderr.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn new_user_goes_from_init_to_a_replaced_member() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--etcd", "3.6", "--tls", "--client-cert-auth"]);
    let dir = lab.dir().display().to_string();
    let way = format!(
        "init https://etcd-1:2379 --ssh-config {dir}/ssh/config --cacert {dir}/pki/ca.crt --cert {dir}/pki/client.crt --key {dir}/pki/client.key"
    );
    let file = lab.bastion().home().join(".config/etcdops/etcdops.yaml");
    let mut newcomer = Newcomer { lab: &lab, questions: 0, lines: 0 };
    let first = newcomer.runs("", 2);
    assert!(first.contains("etcdops init"), "{first}");

    // Left at the last question, and without a terminal: nothing is written.
    let spare = "Enter: none): ";
    let name = "Cluster name [main]: ";
    let write = "[y/N] ";
    newcomer.types(&way, &[(name, ""), (spare, ""), (write, "n")], 4);
    let unasked = newcomer.runs(&way, 3);
    assert!(unasked.contains("--yes"), "{unasked}");
    assert!(!file.exists());
    (newcomer.questions, newcomer.lines) = (0, 0);

    let began = Instant::now();
    let shown = newcomer.types(&way, &[(name, "etcd"), (spare, "etcd-4"), (write, "y")], 0);
    assert!(shown.contains("3 of 3 members up"), "{shown}");
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(text.contains("  etcd:\n") && text.contains("etcd-4: {peer_url:"), "{text}");
    lab.kill("etcd-3");
    wait_until_serving(&lab);
    newcomer.types("health", &[], 10);
    let responses = [(MENU, "3"), (MENU, "4"), ("p: full plan] ", "y")];
    let shown = newcomer.types("replace-member --write-inventory", &responses, 0);
    assert!(shown.contains("etcd-4"), "{shown}");
    assert_eq!(names(&lab), ["etcd-1", "etcd-2", "etcd-4"]);
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(text.contains("etcd-3: {peer_url:"), "the unfenced host stays in the inventory: {text}");
    newcomer.types("health", &[], 0);
    let took = began.elapsed().as_secs_f64();
    println!("newcomer: 4 commands, {} questions, {took:.0} s, {} lines to read", newcomer.questions, newcomer.lines);
    assert!(newcomer.lines < 150, "{} lines", newcomer.lines);
    is_never_overwritten(&newcomer, &way, &file);
}

#[test]
fn init_needs_only_a_host_that_has_a_healthcheck_certificate() {
    let lab = Lab::up(&["--members", "1", "--tls", "--client-cert-auth", "--config", "file"]);
    for ending in ["crt", "key"] {
        let own = lab.dir().join(format!("pki/client.{ending}"));
        let there = format!("/etc/etcd/pki/healthcheck-client.{ending}");
        lab.put(&own, "etcd-1", &there, "600");
    }
    let mut newcomer = Newcomer { lab: &lab, questions: 0, lines: 0 };
    // Another cluster was initialized from a host with the same name.
    let pki = lab.bastion().home().join(".config/etcdops/pki");
    let other = format!("mkdir -p {0}/etcd-1 && echo other >{0}/etcd-1/ca.crt", pki.display());
    assert!(lab.bastion().command("sh", &["-c", &other]).status().unwrap().success());
    let way = format!("init etcd-1 --ssh-config {}/ssh/config", lab.dir().display());
    let responses = [("[y/N] ", "y"), ("Cluster name [main]: ", ""), ("Enter: none): ", ""), ("[y/N] ", "y")];
    let shown = newcomer.types(&way, &responses, 0);
    assert!(shown.contains("etcd-1:/etc/etcd/pki/healthcheck-client.key"), "{shown}");
    assert!(shown.contains("1 of 1 member up"), "{shown}");
    newcomer.runs("health", 0);
    assert_eq!(std::fs::read_to_string(pki.join("etcd-1/ca.crt")).unwrap(), "other\n");
    assert!(pki.join("etcd-1-2/client.key").exists());
}

fn is_never_overwritten(newcomer: &Newcomer, way: &str, file: &Path) {
    let text = std::fs::read_to_string(file).unwrap();
    let again = newcomer.runs(&format!("{way} --yes"), 3);
    assert!(again.contains("etcdops --config FILE init --yes"), "{again}");
    let again = newcomer.runs(way, 3);
    assert!(again.contains("etcdops --cluster etcd config check"), "{again}");
    assert_eq!(std::fs::read_to_string(file).unwrap(), text);
}
