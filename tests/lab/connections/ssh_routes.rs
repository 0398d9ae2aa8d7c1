//! Routes to a host: sudo with a password, IPv6, a jump host and tunnels. Also a bastion with a full disk.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::Stdio;

use etcdops::base::files::write_private;

use crate::support::hostile;
use crate::support::lab::{Finished, Lab, PASSWORD};
use crate::support::terminal::Terminal;

const HOSTS: [(&str, &str); 3] = [("etcd-1", "11"), ("etcd-2", "12"), ("etcd-3", "13")];

/// An inventory next to the lab's own.
fn written(lab: &Lab, name: &str, text: &str) -> String {
    let path = lab.bastion().home().join(name);
    write_private(&path, text.as_bytes()).unwrap();
    path.display().to_string()
}

fn own(lab: &Lab) -> String {
    fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap()
}

/// The start time of the host's etcd, from systemd.
fn invocation(lab: &Lab, host: &str) -> String {
    lab.exec(host, "systemctl show -P InvocationID etcd")
}

/// Runs etcdops on a terminal and types the password of sudo when asked. What was shown after that.
pub fn with_password(lab: &Lab, arguments: &[&str], password: &str) -> String {
    let mut command = lab.bastion().etcdops_command(arguments);
    command.stdin(Stdio::inherit());
    let mut terminal = Terminal::spawn(command);
    terminal.wait_for_text("Password of sudo on the hosts of lab");
    terminal.send(&format!("{password}\r"));
    terminal.read_to_end()
}

/// Everything that etcdops has written below the operator's home.
fn records(lab: &Lab) -> String {
    let mut dirs = vec![lab.bastion().home().to_owned()];
    let mut text = String::new();
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(&dir).unwrap().flatten() {
            let path: PathBuf = entry.path();
            if path.is_dir() {
                dirs.push(path);
            } else if path.is_file() {
                text.push_str(&String::from_utf8_lossy(&fs::read(&path).unwrap()));
            }
        }
    }
    text
}

#[test]
fn commands_work_with_a_sudo_password_and_over_ipv6() {
    let own_log = "ETCD_LOG_OUTPUTS=/var/lib/etcd/own.log";
    let wide = "ETCD_LISTEN_CLIENT_URLS=http://[::]:2379";
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5", "--sudo", "password", "--set", wide, "--set", own_log]);
    let before = invocation(&lab, "etcd-1");
    let unasked = lab.etcdops(&["restart", "etcd-1", "--yes", "--timeout", "30s"]);
    assert_eq!(unasked.code, Some(3), "{unasked:#?}");
    assert!(unasked.stderr.contains("sudo password"), "{}", unasked.stderr);

    let good = with_password(&lab, &["restart", "etcd-1", "--yes", "-K", "--timeout", "30s"], PASSWORD);
    assert_ne!(invocation(&lab, "etcd-1"), before, "{good}");
    for text in [&good, &records(&lab)] {
        assert!(!text.contains(PASSWORD), "the password is told: {text}");
    }

    // The same hosts by their IPv6 addresses, API and ssh.
    let bastion = |arguments: &[&str]| {
        let output = lab.bastion().command("ip", arguments).output().unwrap();
        Finished::from(output).expect_success()
    };
    bastion(&["-6", "addr", "add", "fd77::1/64", "dev", "br0", "nodad"]);
    let mut inventory = own(&lab);
    let mut ssh = String::new();
    for (host, number) in HOSTS {
        lab.exec(host, &format!("ip -6 addr add fd77::{number}/64 dev eth0 nodad"));
        inventory =
            inventory.replace(&format!("http://10.77.0.{number}:2379"), &format!("http://[fd77::{number}]:2379"));
        inventory = inventory.replace(&format!("http://{host}:2379"), &format!("http://[fd77::{number}]:2379"));
        inventory = inventory.replace(&format!("{{ssh: {host},"), &format!("{{ssh: \"[fd77::{number}]\","));
        ssh.push_str(&format!("Host fd77::{number}\n  HostKeyAlias {host}\n\n"));
    }
    let config = lab.dir().join("ssh/config");
    let text = fs::read_to_string(&config).unwrap();
    write_private(&config, format!("{ssh}{text}").as_bytes()).unwrap();
    let six = written(&lab, "six.yaml", &inventory);
    let health = lab.etcdops(&["--config", &six, "health", "-o", "json"]).expect_success();
    let health: serde_json::Value = serde_json::from_str(&health).unwrap();
    assert_eq!(health["quorum"]["healthy"], 3, "{health:#}");
    assert_eq!(health["members"][0]["endpoint"], "http://[fd77::11]:2379");
    // etcd logs to a file of its own: it is read as well.
    let logs = ["--config", &six, "logs", "etcd-2", "--since", "1h", "-K"];
    let logs = with_password(&lab, &logs, PASSWORD);
    assert!(logs.contains("ready to serve client requests"), "{logs}");
}

/// Stops etcd, and gives it back whatever happens. What the first step says is longer than the room that a full disk leaves in the
/// last block of the journal.
const COLD: &str = "\
title: Keep etcd-1 stopped for a while
steps:
  - {id: away, do: {leader.move: {away_from: etcd-1}}}
  - id: cold
    hosts: etcd-1
    hold: {service.stop: {}}
    steps:
      - {id: first, do: {host.run: {script: sleep 3; seq 3000}}}
      - {id: second, do: {host.run: {script: systemctl is-active etcd >/var/tmp/second; true}}}
";

/// Fills the disk of the state folder as soon as the first step inside is on record.
const FILL: &str = "\
cd \"$HOME/.local/state/etcdops\"
until grep -q '\"step\":\"cold/first\"' runs/*/journal.jsonl 2>/dev/null; do sleep 0.05; done
cat /dev/zero >filling 2>/dev/null; true
";

#[test]
fn tunnels_reach_etcd_and_a_full_bastion_disk_stops_a_run_cleanly() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.6", "--tls", "--client-cert-auth"]);
    lab.etcdops(&["config", "check"]).expect_success();
    let wrong = own(&lab).replace("unit: etcd", "unit: etcdd");
    let wrong = lab.etcdops(&["--config", &written(&lab, "wrong.yaml", &wrong), "config", "check"]);
    assert_ne!(wrong.code, Some(0), "{wrong:#?}");
    assert!(format!("{}{}", wrong.stdout, wrong.stderr).contains("etcdd"), "{wrong:#?}");

    a_hostile_text_stays_a_text(&lab);
    let state = lab.bastion().home().join(".local/state/etcdops");
    fs::create_dir_all(&state).unwrap();
    let state = state.display().to_string();
    let mount = ["-t", "tmpfs", "-o", "size=512k,mode=0700", "none", &state];
    Finished::from(lab.bastion().command("mount", &mount).output().unwrap()).expect_success();
    let book = written(&lab, "cold.yaml", COLD);
    let mut filler = lab.bastion().command("sh", &["-c", FILL]).spawn().unwrap();
    let stopped = lab.etcdops(&["run", &book, "--yes"]);
    filler.wait().unwrap();
    assert_eq!(stopped.code, Some(6), "{stopped:#?}");
    assert!(
        stopped.stderr.contains("Cleanup done: start etcd on etcd-1") && stopped.stderr.contains("etcdops resume"),
        "{}",
        stopped.stderr
    );
    assert_eq!(lab.exec("etcd-1", "systemctl is-active etcd"), "active\n");
    assert_eq!(lab.try_exec("etcd-1", "test -e /var/tmp/second").code, Some(1), "nothing more was changed");
    Finished::from(lab.bastion().command("rm", &[&format!("{state}/filling")]).output().unwrap()).expect_success();
    let resumed = lab.etcdops(&["resume", "--yes"]);
    assert!(resumed.stdout.contains("was undone on etcd-1: stop etcd"), "{}", resumed.stdout);
    resumed.expect_success();
    let states = lab.exec("etcd-1", "cat /var/tmp/second; systemctl is-active etcd");
    assert_eq!(states, "inactive\nactive\n", "stopped for the second step, and started again");
    Finished::from(lab.bastion().command("umount", &[&state]).output().unwrap()).expect_success();

    for host in HOSTS.map(|(host, _)| host) {
        for port in ["2379", "2380"] {
            lab.cut(host, &["--from", "bastion", "--port", port, "--reject"]);
        }
    }
    assert_eq!(lab.etcdops(&["health", "--timeout", "5s"]).code, Some(12), "nothing answers directly");
    for way in ["ssh", "auto"] {
        let inventory = own(&lab).replacen("    data_dir:", &format!("    api: {way}\n    data_dir:"), 1);
        let config = written(&lab, &format!("{way}.yaml"), &inventory);
        lab.etcdops(&["--config", &config, "health"]).expect_success();
    }
    let config = lab.bastion().home().join("ssh.yaml").display().to_string();
    let before = invocation(&lab, "etcd-2");
    lab.etcdops(&["--config", &config, "restart", "etcd-2", "--yes"]).expect_success();
    assert_ne!(invocation(&lab, "etcd-2"), before);
    a_way_that_has_ended_is_opened_again(&lab, &config);
}

/// One process keeps looking while its forwarded connections to etcd end.
fn a_way_that_has_ended_is_opened_again(lab: &Lab, config: &str) {
    let words = ["--config", config, "health", "--watch=200ms", "-o", "json"];
    let mut child = lab.bastion().etcdops_command(&words).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut healthy = lines.map(|line| {
        let query: serde_json::Value = serde_json::from_str(&line.unwrap()).unwrap();
        query["quorum"]["healthy"] == 3
    });
    assert_eq!(healthy.next(), Some(true));
    // Written so that it does not name itself.
    let all = format!("{}/ssh/[c]onfig", lab.dir().display());
    Finished::from(lab.bastion().command("pkill", &["-f", &all]).output().unwrap()).expect_success();
    // Earlier results are in the pipe.
    let mut later = healthy.by_ref().skip(5).take(50);
    assert!(later.any(|healthy| healthy), "etcd is cut off for good");
    drop(healthy);
    child.wait().unwrap();
}

/// Through our shell, ssh, the login shell, sudo and another shell a text comes out as it was typed.
fn a_hostile_text_stays_a_text(lab: &Lab) {
    let trap = "/tmp/gotcha";
    let (book, set) = (written(lab, "say.yaml", hostile::SAY), format!("text={}", hostile::text(trap)));
    let message = lab.etcdops(&["run", &book, "--set", &set, "--yes", "-o", "json"]);
    hostile::assert_printed_verbatim(&message.expect_success(), trap);
    assert_eq!(lab.try_exec("etcd-1", "test -e /tmp/gotcha").code, Some(1));
}

/// The operator's ssh_config and agent: a host behind another one, a key without a file.
#[test]
fn jump_host_works_with_an_agent_key_and_bad_host_keys_are_refused() {
    let lab = Lab::up(&["--members", "3"]);
    let ssh = lab.dir().join("ssh");
    let (config, key) = (ssh.join("config"), ssh.join("id").display().to_string());
    let text = fs::read_to_string(&config).unwrap();
    let in_a_file = format!("  IdentityFile {key}\n  IdentitiesOnly yes\n");
    assert!(text.contains(&in_a_file), "{text}");
    let text = text.replace(&in_a_file, "  IdentityFile none\n");
    write_private(&config, format!("Host etcd-3\n  ProxyJump etcd-1\n\n{text}").as_bytes()).unwrap();
    lab.cut("etcd-3", &["--from", "bastion", "--port", "22"]);

    let before = invocation(&lab, "etcd-3");
    let without = lab.etcdops(&["restart", "etcd-3", "--yes"]);
    assert_eq!(without.code, Some(3), "{without:#?}");
    let message = without.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(message.contains("failed to access etcd-3: ssh: "), "{message}");
    assert_eq!(invocation(&lab, "etcd-3"), before, "nothing was changed");

    // A run was killed right after an override was removed: systemd still asks for its file.
    let gone = "d=/run/systemd/system/etcd.service.d/zz-etcdops-x.conf; mkdir -p ${d%/*}; printf '[Service]\\nEnvironmentFile=/run/etcdops/x\\n' >$d; systemctl daemon-reload; rm $d";
    lab.exec("etcd-3", gone);
    let with_agent = "ssh-add -q \"$1\" && shift && exec \"$@\"";
    let etcdops = env!("CARGO_BIN_EXE_etcdops");
    let words = ["sh", "-c", with_agent, "sh", &key, etcdops, "restart", "etcd-3", "--yes"];
    let done = Finished::from(lab.bastion().command("ssh-agent", &words).output().unwrap());
    assert_eq!(done.code, Some(0), "{done:#?}");
    assert_ne!(invocation(&lab, "etcd-3"), before, "it was restarted");
    who_is_not_who_was_known_is_not_worked_on(&lab);
}

/// A host with another key than the known one, and one with an unknown key: nothing is sent to them.
fn who_is_not_who_was_known_is_not_worked_on(lab: &Lab) {
    let path = lab.dir().join("ssh/known_hosts");
    let whole = fs::read_to_string(&path).unwrap();
    let of = |host: &str| whole.lines().find(|line| line.starts_with(host)).unwrap();
    let key = |host: &str| of(host).split_once(' ').unwrap().1;
    let changed = whole.replace(key("etcd-2"), key("etcd-1"));
    let unknown: String = whole.replace(of("etcd-2"), "");
    let before = invocation(lab, "etcd-2");
    for (known, means) in [(changed, "not the known ED25519 key in"), (unknown, "verify the fingerprint")] {
        write_private(&path, known.as_bytes()).unwrap();
        let refused = lab.etcdops(&["restart", "etcd-2", "--yes"]);
        assert_eq!(refused.code, Some(3), "{refused:#?}");
        let message = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(message.contains(means), "{}", refused.stderr);
        assert!(!message.contains("--dead") && !message.contains("@@"), "{}", refused.stderr);
        assert_eq!(invocation(lab, "etcd-2"), before, "nothing was changed");
    }
    write_private(&path, whole.as_bytes()).unwrap();
    let known = lab.etcdops(&["restart", "etcd-2", "--yes"]);
    let message = known.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(message.contains("Permission denied"), "it is asked in again, without a key: {known:#?}");
}
