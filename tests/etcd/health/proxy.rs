//! A grpc-proxy or a gateway in front of the members.

use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, Port, binary_dir};
use crate::support::wait_until;

/// `etcd grpc-proxy` or `etcd gateway`.
struct Front {
    child: Child,
    port: Port,
}

impl Front {
    #[expect(clippy::disallowed_methods, reason = "tests start etcd themselves")]
    fn start(etcds: &Etcds, kind: &str, flags: &[&str]) -> Self {
        wait_until("the cluster serves", || etcds.etcdctl(0, &["put", "key", "value"]).status.success());
        let port = Port::take();
        let mut command = Command::new(binary_dir(&etcds.version).join("etcd"));
        command.env_clear().current_dir(etcds.root.path()).stdout(Stdio::null()).stderr(Stdio::null());
        command.args([kind, "start", "--endpoints", &etcds.urls().join(",").replace("http://", "")]);
        let address = format!("127.0.0.1:{}", port.number);
        command.args(["--listen-addr", &address]).args(flags);
        if kind == "grpc-proxy" {
            // The proxy connects to its advertised address, and exits if nothing listens there.
            command.args(["--advertise-client-url", &address]);
        }
        let front = Self { child: command.spawn().unwrap(), port };
        wait_until("it listens", || std::net::TcpStream::connect(("127.0.0.1", front.port.number)).is_ok());
        front
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port.number)
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The verdict, the number of voters and the problem codes of a cluster with these endpoints.
fn health(cli: &Cli, endpoints: &[String]) -> (Value, Value, Vec<Value>) {
    cli.write("etcdops.yaml", &format!("clusters:\n  lb:\n    endpoints: [{}]\n", endpoints.join(", ")));
    let ran = cli.run(["--config", "etcdops.yaml", "health", "--no-ssh", "-o", "json"]);
    let health: Value = serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{}", ran.stderr));
    let problems = health["problems"].as_array().unwrap();
    assert!(!health["problems"].to_string().contains("replace-member"), "{health:#}");
    let codes = problems.iter().map(|problem| problem["code"].clone()).filter(|code| code != "alarms-unknown");
    (health["verdict"].clone(), health["quorum"]["voters"].clone(), codes.collect())
}

#[test]
fn a_grpc_proxy_is_neither_a_member_nor_a_cluster() {
    for (version, flags) in [("3.3.25", &[][..]), (DEFAULT_VERSION, &["--namespace", "tenant/"]), ("3.7.3", &[])] {
        let (cli, etcds) = (Cli::new(), Etcds::start(version, 1, false, &[]));
        let proxy = Front::start(&etcds, "grpc-proxy", flags);
        let (verdict, _, codes) = health(&cli, &[proxy.url()]);
        assert_eq!((verdict, codes), ("unknown".into(), vec!["grpc-proxy".into()]), "{version}");
        assert!(!cli.dir("state").join("etcdops/clusters/lb.json").exists());

        let run = |words: &[&str]| cli.run([&["--config", "etcdops.yaml"], words].concat());
        let _ = run(&["members", "--no-ssh"]).code(12).stderr_contains(&["is a grpc-proxy"]);
        let _ = run(&["backup", "--yes"]).code(3).stderr_contains(&["is a grpc-proxy"]);
        let _ = run(&["config", "check", "--no-ssh"]).code(2).stdout_contains(&["is a grpc-proxy"]);
        let _ = cli.run(["init", &proxy.url()]).code(3).stderr_contains(&["is a grpc-proxy"]);

        let beside = health(&cli, &[proxy.url(), etcds.url(0)]);
        assert_eq!(beside, ("healthy".into(), 1.into(), vec!["grpc-proxy".into()]), "{version}");
    }
}

#[test]
fn a_gateway_leads_to_the_members() {
    let (cli, mut etcds) = (Cli::new(), Etcds::start(DEFAULT_VERSION, 3, false, &[]));
    let gateway = Front::start(&etcds, "gateway", &[]);
    // The members' start times must differ, because the gateway sends each connection to another member.
    let started = std::time::Instant::now();
    wait_until("the members have run for a while", || started.elapsed().as_secs() >= 3);
    etcds.kill(2);
    etcds.start_again(2);
    wait_until("e3 is back", || etcds.etcdctl(2, &["get", "key"]).status.success());
    for _ in 0..6 {
        let (verdict, voters, codes) = health(&cli, &[gateway.url()]);
        assert_eq!((verdict, voters), ("healthy".into(), 3.into()), "{codes:?}");
    }
}
