//! The example hooks with a real Alertmanager and a real HAProxy. Both run in the bastion's own network.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::process::{Child, Stdio};

use serde_json::Value;

use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/runbooks/examples");
const EXAMPLE_SOCKET: &str = "/run/haproxy/admin.sock";
const RESTART: [&str; 5] = ["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"];

/// A process on the bastion. It is terminated when its input closes, which also happens if the test is killed.
struct Background(Child);

impl Background {
    fn start(lab: &Lab, log: &str, argv: &[&str]) -> Self {
        let argv = [&["-c", r#""$@" & read -r _; kill $!; wait"#, "sh"], argv].concat();
        let log = File::create(lab.bastion().home().join(log)).unwrap();
        let mut command = lab.bastion().command("sh", &argv);
        Self(command.stdin(Stdio::piped()).stderr(log.try_clone().unwrap()).stdout(log).spawn().unwrap())
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // `wait` closes the input first.
        let _status = self.0.wait();
    }
}

fn write_file(lab: &Lab, name: &str, text: &str) {
    let path = lab.bastion().home().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn read_file(lab: &Lab, name: &str) -> String {
    fs::read_to_string(lab.bastion().home().join(name)).unwrap_or_default()
}

fn run_script(lab: &Lab, script: &str) -> Finished {
    lab.bastion().command("sh", &["-c", script]).output().unwrap().into()
}

/// Writes an inventory with these hooks, and copies the examples into its runbook directory.
fn install_hooks(lab: &Lab, hooks: &str) {
    let socket = lab.bastion().home().join("admin.sock");
    for name in ["silence-alerts", "end-silence", "drain", "undrain"] {
        let text = fs::read_to_string(format!("{EXAMPLES}/{name}.yaml")).unwrap();
        write_file(lab, &format!("team/{name}.yaml"), &text.replace(EXAMPLE_SOCKET, socket.to_str().unwrap()));
    }

    let clusters = fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
    write_file(lab, "hooks.yaml", &format!("runbooks: team\nhooks: {hooks}\n{clusters}"));
}

fn run_with_hooks(lab: &Lab, arguments: &[&str]) -> Finished {
    lab.etcdops(&[&["--config", "hooks.yaml"], arguments].concat())
}

/// Without retries, each connection that a member refuses reaches the client.
const HAPROXY_CONFIG: &str = "\
global
  stats socket HOME/admin.sock level admin
  maxconn 200
defaults
  mode tcp
  retries 0
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen etcd
  bind 127.0.0.1:2379
  balance roundrobin
  option httpchk GET /health
  default-server check inter 1s fall 3 rise 2
  server etcd-1 etcd-1:2379
  server etcd-2 etcd-2:2379
  server etcd-3 etcd-3:2379
";

/// Writes through a new connection each time, and prints each result. A write can also fail or time out because
/// leadership moves, which no load balancer can prevent.
const CLIENT: &str = r#"
import os, threading, time, urllib.error, urllib.request

def write():
    try:
        urllib.request.urlopen("http://127.0.0.1:2379/v3/kv/put", b'{"key": "a2V5"}', timeout=2).read()
        return "written"
    except urllib.error.HTTPError:
        return "rejected"
    except OSError as error:
        return "timeout" if isinstance(getattr(error, "reason", error), TimeoutError) else "refused"

def keep_writing():
    while True:
        os.write(1, f"{write()}\n".encode())
        time.sleep(0.03)

for _ in range(3):
    threading.Thread(target=keep_writing).start()
"#;

/// One column of HAProxy's statistics, for each server.
fn read_server_column(lab: &Lab, name: &str) -> Vec<String> {
    let table = run_script(lab, "echo 'show stat etcd 4 -1' | socat - UNIX-CONNECT:admin.sock").stdout;
    let mut rows = table.lines().filter(|line| !line.is_empty()).map(|line| line.split(','));
    let Some(column) = rows.next().and_then(|mut header| header.position(|known| known == name)) else {
        return Vec::new();
    };
    rows.map(|mut row| row.nth(column).unwrap().to_owned()).collect()
}

/// Restarts all members while the client writes, and counts its results.
fn count_results_of_restart(lab: &Lab) -> BTreeMap<String, usize> {
    let count_writes = || read_file(lab, "client.log").matches("written").count();
    wait_until("all servers are up", || read_server_column(lab, "status") == ["UP"; 3]);
    let client = Background::start(lab, "client.log", &["python3", "-c", CLIENT]);
    wait_until("the client writes", || count_writes() > 0);

    run_with_hooks(lab, &RESTART).expect_success();
    let so_far = count_writes();
    wait_until("the client still writes", || count_writes() > so_far + 10);
    drop(client);

    let mut counts = BTreeMap::new();
    for result in read_file(lab, "client.log").lines() {
        *counts.entry(result.to_owned()).or_default() += 1;
    }
    counts
}

#[test]
fn a_client_behind_haproxy_sees_no_refused_connection_during_a_restart() {
    let lab = Lab::up(&["--members", "3"]);
    write_file(&lab, "haproxy.cfg", &HAPROXY_CONFIG.replace("HOME", lab.bastion().home().to_str().unwrap()));
    let _haproxy = Background::start(&lab, "haproxy.log", &["haproxy", "-db", "-f", "haproxy.cfg"]);

    install_hooks(&lab, "{before_member_stop: drain, after_member_start: undrain}");
    let with_hooks = count_results_of_restart(&lab);
    println!("with hooks: {with_hooks:?}");
    assert_eq!(with_hooks.get("refused"), None);
    assert_eq!(read_server_column(&lab, "econ"), ["0"; 3], "HAProxy's count of failed connections");
    assert_eq!(read_server_column(&lab, "status"), ["UP"; 3]);

    install_hooks(&lab, "{}");
    let without_hooks = count_results_of_restart(&lab);
    println!("without hooks: {without_hooks:?}");
    assert!(without_hooks.contains_key("refused"), "the client does not notice a restart");
}

/// Appends the number of active silences that match the cluster's alerts to a file.
const COUNT_SILENCES: &str = "title: Count silences
steps:
  - id: count
    do:
      local.run:
        script: amtool --alertmanager.url=http://127.0.0.1:9093 silence query --quiet cluster=lab | wc -l >>~/counts
";

const FAILING: &str = "title: Fail until the host is repaired
steps:
  - {id: work, hosts: etcd-1, do: {host.run: {script: test -e /root/repaired, affects: none}}}
  - {id: count, include: count-silences}
";

/// The state of each silence, sorted.
fn list_silences(lab: &Lab) -> Vec<String> {
    let listed = run_script(lab, "curl -sf http://127.0.0.1:9093/api/v2/silences").expect_success();
    let listed: Vec<Value> = serde_json::from_str(&listed).unwrap();
    let mut states: Vec<String> =
        listed.iter().map(|one| one["status"]["state"].as_str().unwrap().to_owned()).collect();
    states.sort();
    states
}

#[test]
fn alerts_are_silenced_only_during_a_run() {
    let lab = Lab::up(&["--members", "3"]);
    write_file(&lab, "alertmanager.yml", "route: {receiver: none}\nreceivers: [{name: none}]\n");
    let flags = "--config.file=alertmanager.yml --storage.path=silences --web.listen-address=127.0.0.1:9093";
    let argv: Vec<&str> =
        ["prometheus-alertmanager", "--cluster.listen-address="].into_iter().chain(flags.split(' ')).collect();
    let _alertmanager = Background::start(&lab, "alertmanager.log", &argv);
    // No hook may end a silence that a person has created.
    let add_foreign =
        "amtool --alertmanager.url=http://127.0.0.1:9093 silence add --author=oncall --comment=other cluster=other";
    wait_until("Alertmanager accepts a silence", || run_script(&lab, add_foreign).code == Some(0));

    install_hooks(&lab, "{before_run: silence-alerts, after_run: end-silence, before_member_stop: count-silences}");
    write_file(&lab, "team/count-silences.yaml", COUNT_SILENCES);
    write_file(&lab, "team/failing.yaml", FAILING);

    run_with_hooks(&lab, &RESTART).expect_success();
    assert_eq!(read_file(&lab, "counts"), "1\n1\n1\n");
    assert_eq!(list_silences(&lab), ["active", "expired"]);

    run_with_hooks(&lab, &["run", "failing", "--yes"]).assert_output(1, &["status 1"]);
    assert_eq!(list_silences(&lab), ["active", "expired", "expired"]);

    lab.exec("etcd-1", "touch /root/repaired");
    run_with_hooks(&lab, &["resume", "--yes"]).expect_success();
    assert_eq!(read_file(&lab, "counts"), "1\n1\n1\n1\n", "the resumed run has a new silence");
    assert_eq!(list_silences(&lab), ["active", "expired", "expired", "expired"]);
}
