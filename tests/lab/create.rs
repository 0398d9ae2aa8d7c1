//! A new cluster on real hosts on which the package has started an etcd of its own.

#![expect(clippy::disallowed_methods, reason = "tests write files of their own")]

use std::fs;
use std::process::{Child, Stdio};

use crate::support::lab::{Finished, Lab};
use crate::support::runs::{begun, killed, killed_at, run_id, run_with_answers, stilled};
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// As Debian's package leaves it: each host is a cluster of its own.
fn installed(version: &str) -> Lab {
    let lab = Lab::up(&["--members", "3", "--etcd", version, "--no-start"]);
    for host in HOSTS {
        lab.exec(
            host,
            "printf 'ETCD_DATA_DIR=/var/lib/etcd/default\\n' >/etc/default/etcd; systemctl enable --now etcd",
        );
    }
    lab
}

fn settled(lab: &Lab) {
    for host in HOSTS {
        lab.exec(host, "grep -x 'ETCD_INITIAL_CLUSTER_STATE=\"\\{0,1\\}existing\"\\{0,1\\}' /etc/default/etcd");
    }
}

#[test]
fn a_cluster_is_created_where_a_package_has_started_etcd_and_never_over_data() {
    let lab = installed("3.5");
    run_with_answers(lab.bastion(), "create-cluster", &[("p: full plan", "")], 4);
    killed_at(lab.bastion(), &["create-cluster", "--yes"], 12);
    let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
    assert_eq!(resumed.code, Some(0), "{resumed:#?}");
    lab.etcdops(&["health"]).good();
    lab.etcdctl(&["put", "kept", "yes"]);
    settled(&lab);
    let refused = lab.etcdops(&["create-cluster", "--yes"]);
    let reason = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(refused.code == Some(3) && reason.contains("client data"), "{refused:#?}");
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
}

/// A host loses its power in the middle, and etcdops is killed.
#[test]
fn certificates_are_made_with_the_cluster() {
    let lab = installed("3.7");
    // As an administrator leaves it who tried etcd without TLS first.
    lab.exec("etcd-3", "echo ETCD_ADVERTISE_CLIENT_URLS=http://etcd-3:2379 >>/etc/default/etcd");
    let inventory = lab.bastion().home().join("etcdops.yaml");
    let listed = |tls: &str| {
        let text = fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
        let text = text.replace("http:", "https:").replacen("  lab:\n", &format!("  lab:\n{tls}"), 1);
        fs::write(&inventory, text).unwrap();
    };
    let config = inventory.display().to_string();
    let with = |words: &[&str]| lab.etcdops(&[&["--config", &config], words].concat());
    listed("");
    let bare = with(&["create-cluster", "--yes"]);
    assert!(bare.code == Some(3) && bare.stderr.contains("--tls"), "{bare:#?}");
    listed("    tls: {ca: pki/ca.crt, cert: pki/client.crt, key: pki/client.key}\n");
    let planned = with(&["create-cluster", "--tls", "--plan"]);
    assert_eq!(planned.code, Some(0), "{planned:#?}");
    let declined = format!("--config {config} create-cluster --tls");
    run_with_answers(lab.bastion(), &declined, &[("[y/N]", "n")], 4);
    assert!(!lab.bastion().home().join("pki").exists());

    let words = ["--config", &config, "create-cluster", "--tls", "--yes"];
    let run = begun(lab.bastion(), &words, "/certificates");
    stilled(&run, || lab.kill("etcd-2"));
    killed(run);
    lab.start("etcd-2");
    let resumed = with(&["resume", &run_id(lab.bastion()), "--yes"]);
    assert_eq!(resumed.code, Some(0), "{resumed:#?}");
    let health = with(&["health"]).good();
    assert!(!health.contains("advertises"), "{health}");
    let members = with(&["members"]).good();
    assert!(members.contains("https://etcd-3:2379") && !members.contains("http:"), "{members}");
    settled(&lab);
    for host in HOSTS {
        let key =
            lab.exec(host, "stat -c '%U %a' /etc/etcd/pki/server.key; grep -rl 'PRIVATE KEY' /var/lib/etcdops; true");
        assert_eq!(key, "etcd 600\n", "{host}");
    }
    let listed = with(&["certs"]).good();
    assert!(listed.contains("etcd lab"), "{listed}");
}

/// Has the SRV records of a file, and the addresses of the hosts, over UDP and TCP.
const NAME_SERVER: &str = r#"
import contextlib, socket, socketserver, struct, sys, threading
def answer(query):
    end, labels = 12, []
    while query[end]:
        labels.append(query[end + 1:end + 1 + query[end]].decode().lower())
        end += 1 + query[end]
    asked, kind = ".".join(labels), query[end + 2]
    found = []
    if kind == 33:
        for port, target in (line.split()[1:] for line in open(sys.argv[1]) if line.split()[0] == asked):
            name = b"".join(bytes([len(part)]) + part.encode() for part in target.split(".")) + b"\0"
            found.append(struct.pack(">HHH", 0, 0, int(port)) + name)
    elif kind == 1:
        with contextlib.suppress(OSError):
            found.append(socket.inet_aton(socket.gethostbyname(asked)))
    known = found or kind == 28
    head = query[:2] + struct.pack(">BBHHHH", 0x85, 0x80 if known else 0x83, 1, len(found), 0, 0) + query[12:end + 5]
    return head + b"".join(b"\xc0\x0c\0" + bytes([kind]) + b"\0\x01\0\0\0\x01" + struct.pack(">H", len(data)) + data for data in found)
class Udp(socketserver.BaseRequestHandler):
    def handle(self):
        self.request[1].sendto(answer(self.request[0]), self.client_address)
class Tcp(socketserver.StreamRequestHandler):
    def handle(self):
        length = struct.unpack(">H", self.rfile.read(2))[0]
        said = answer(self.rfile.read(length))
        self.wfile.write(struct.pack(">H", len(said)) + said)
socketserver.TCPServer.allow_reuse_address = True
threading.Thread(target=socketserver.UDPServer(("", 53), Udp).serve_forever, daemon=True).start()
socketserver.TCPServer(("", 53), Tcp).serve_forever()
"#;

/// The name server of a host.
const ASKS_BASTION: &str = "echo nameserver $(awk '$2 == \"bastion\" {print $1}' /etc/hosts) >/etc/resolv.conf";

/// Ends with the test.
struct NameServer(Child);

impl Drop for NameServer {
    fn drop(&mut self) {
        let _gone = self.0.kill();
        let _status = self.0.wait();
    }
}

#[test]
fn members_find_each_other_through_dns() {
    let lab = installed("3.5.16");
    let records = lab.bastion().home().join("records");
    let named = |hosts: &[&str]| {
        let lines = hosts.iter().map(|host| format!("_etcd-server-tools._tcp.example.org 2380 {host}\n"));
        fs::write(&records, lines.collect::<String>()).unwrap();
    };
    named(&HOSTS[..2]);
    let file = records.display().to_string();
    let mut server = lab.bastion().command("python3", &["-c", NAME_SERVER, &file]);
    let _server = NameServer(server.stdout(Stdio::null()).spawn().unwrap());
    for host in HOSTS {
        lab.exec(host, &format!("{ASKS_BASTION}; sed -i 's/^hosts:.*/hosts: files dns/' /etc/nsswitch.conf"));
    }
    let create = |more: &[&str]| -> Finished {
        let words = ["ETCDOPS_RESOLVER=127.0.0.1:53", env!("CARGO_BIN_EXE_etcdops"), "create-cluster"];
        let srv = ["--srv", "example.org", "--srv-name", "tools"];
        lab.bastion().command("env", &[&words, &srv[..], more].concat()).output().unwrap().into()
    };
    wait_until("DNS answers, without a record for etcd-3", || {
        create(&["--yes"]).stderr.contains("does not name etcd-3:2380")
    });
    let refused = create(&["--yes"]);
    assert_eq!(refused.code, Some(3), "{refused:#?}");
    let record = "_etcd-server-tools._tcp.example.org. SRV 0 0 2380 etcd-3.";
    assert!(format!("{}{}", refused.stdout, refused.stderr).contains(record), "{refused:#?}");

    named(&HOSTS);
    lab.exec("etcd-2", "echo nameserver 127.0.0.1 >/etc/resolv.conf");
    let blind = create(&["--yes"]);
    assert!(blind.code == Some(3) && blind.stderr.contains("etcd-2"), "{blind:#?}");
    lab.exec("etcd-2", ASKS_BASTION);
    let created = create(&["--yes"]);
    assert_eq!(created.code, Some(0), "{created:#?}");
    lab.etcdops(&["health"]).good();
    settled(&lab);
    lab.exec("etcd-1", "grep -x 'ETCD_DISCOVERY_SRV=.*example.org.*' /etc/default/etcd && ! grep '^ETCD_INITIAL_CLUSTER=' /etc/default/etcd");
}
