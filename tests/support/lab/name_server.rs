//! A name server on the lab's bastion.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use super::{COMMAND_TIMEOUT, ETCDOPS, Finished, Lab};
use crate::support::wait_until;

/// Serves the SRV records in a file, and the addresses of the hosts, over UDP and TCP.
const SCRIPT: &str = r#"
import socket, socketserver, struct, sys, threading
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
        rows = (line.split() for line in open("/etc/hosts"))
        found = [socket.inet_aton(row[0]) for row in rows if asked in row[1:] and "." in row[0]]
    known = found or kind == 28
    head = query[:2] + struct.pack(">BBHHHH", 0x85, 0x80 if known else 0x83, 1, len(found), 0, 0) + query[12:end + 5]
    return head + b"".join(b"\xc0\x0c\0" + bytes([kind]) + b"\0\x01\0\0\0\x01" + struct.pack(">H", len(data)) + data for data in found)
class Udp(socketserver.BaseRequestHandler):
    def handle(self):
        self.request[1].sendto(answer(self.request[0]), self.client_address)
class Tcp(socketserver.StreamRequestHandler):
    def handle(self):
        if head := self.rfile.read(2):
            said = answer(self.rfile.read(struct.unpack(">H", head)[0]))
            self.wfile.write(struct.pack(">H", len(said)) + said)
socketserver.TCPServer.allow_reuse_address = True
threading.Thread(target=socketserver.UDPServer(("", 53), Udp).serve_forever, daemon=True).start()
socketserver.TCPServer(("", 53), Tcp).serve_forever()
"#;

/// Stops when it is dropped.
pub struct NameServer {
    child: Child,
    records: PathBuf,
}

impl NameServer {
    /// Returns once the server listens. Each record is `NAME PORT TARGET`.
    pub fn start(lab: &Lab, records: &[String]) -> Self {
        let file = lab.bastion().home().join("records");
        let mut command = lab.bastion().command("python3", &["-c", SCRIPT, &file.display().to_string()]);
        let server = Self { child: command.stdout(Stdio::null()).spawn().unwrap(), records: file };
        server.set_records(records);

        wait_until("the name server listens", || {
            lab.bastion().command("bash", &["-c", ": </dev/tcp/127.0.0.1/53"]).output().unwrap().status.success()
        });
        server
    }

    pub fn set_records(&self, records: &[String]) {
        fs::write(&self.records, records.join("\n")).unwrap();
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _status = self.child.wait();
    }
}

impl Lab {
    /// Makes the host query the name server on the bastion.
    pub fn use_name_server(&self, host: &str) {
        self.exec(
            host,
            "echo nameserver $(awk '$2 == \"bastion\" {print $1}' /etc/hosts) >/etc/resolv.conf; \
             sed -i 's/^hosts:.*/hosts: files dns/' /etc/nsswitch.conf",
        );
    }

    /// Runs etcdops without the lab's inventory. SRV lookups go to the name server on the bastion.
    pub fn etcdops_without_inventory(&self, arguments: &[&str]) -> Finished {
        let environment = ["--unset=ETCDOPS_CONFIG", "ETCDOPS_RESOLVER=127.0.0.1:53"];
        let words = [&environment[..], &["timeout", "--kill-after=5", COMMAND_TIMEOUT, ETCDOPS], arguments].concat();
        self.bastion().command("env", &words).output().unwrap().into()
    }
}
