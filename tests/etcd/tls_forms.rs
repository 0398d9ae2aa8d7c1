//! etcdops and etcdctl get the same certificates, keys and addresses, and must accept and reject the same ones.

use std::fs;
use std::path::Path;

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};
use crate::support::wait_until;

/// What both tools do with a case.
#[derive(Clone, Copy, Debug)]
enum Expected {
    Accepted,
    /// Both reject it, and etcdops says this.
    Rejected(&'static str),
    /// etcdctl rejects it, and etcdops raises a critical alert that says this.
    Critical(&'static str),
    /// Only etcdctl accepts it, and etcdops says this. `docs/guide/certificates.md` lists these cases.
    Unsupported(&'static str),
}

use Expected::{Accepted, Critical, Rejected, Unsupported};

/// The server's certificate, and the client's CA bundle.
const SERVERS: [(&str, &str, Expected); 39] = [
    ("plain", "bundle", Accepted),
    ("p384", "ca", Accepted),
    ("ed25519", "ca", Accepted),
    ("rsa", "v1-ca", Accepted),
    ("chain", "ca", Accepted),
    ("no-chain", "middle", Accepted),
    ("plain", "plain", Accepted),
    ("self", "self", Accepted),
    ("ca-true", "ca", Accepted),
    ("any-usage", "ca", Accepted),
    ("policy", "ca", Accepted),
    ("p521", "ca", Accepted),
    ("sha512", "ca", Accepted),
    ("sha512-of-p384", "middle", Accepted),
    ("sha256-of-p521", "p521-ca", Accepted),
    ("sha384-of-p521", "p521-ca", Accepted),
    ("sha512-of-p521", "p521-ca", Accepted),
    ("sha512-of-p521", "forged-p521", Rejected("not signed by the given CA")),
    ("self", "ca", Rejected("unknown authority")),
    ("no-chain", "ca", Rejected("unknown authority")),
    ("of-forged", "ca", Rejected("not signed by the given CA")),
    ("of-leaf", "ca", Rejected("not allowed to sign")),
    ("of-v1", "ca", Rejected("not allowed to sign")),
    ("of-limited", "ca", Rejected("constraints")),
    ("for-clients", "ca", Rejected("serverAuth")),
    ("critical", "ca", Rejected("critical extension")),
    ("expired", "expired", Critical("expired")),
    ("elsewhere", "elsewhere", Rejected("only for 127.0.0.2")),
    ("v1", "ca", Rejected("not valid for any names")),
    ("sha1", "v1-ca", Rejected("unsupported signature")),
    ("under-local-ca", "ca", Accepted),
    ("under-limited", "ca", Rejected("constraints")),
    ("under-old-ca", "old-ca", Critical("`old-ca` has expired")),
    ("under-old-middle", "ca", Critical("`old-middle` has expired")),
    ("under-pinned", "pinned", Critical("`pinned` is not allowed to sign")),
    ("under-too-deep", "short-ca", Critical("`short-ca` is not allowed to sign")),
    ("under-client-ca", "client-ca", Critical("serverAuth")),
    ("under-no-signer", "ca", Critical("`no-signer` is not allowed to sign")),
    ("rsa1024", "ca", Unsupported("unsupported key")),
];

/// The client's certificate and key.
const CLIENTS: [(&str, &str, Expected); 18] = [
    ("v1", "v1", Accepted),
    ("p384", "p384", Accepted),
    ("ed25519", "ed25519", Accepted),
    ("rsa", "rsa", Accepted),
    ("rsa", "rsa-pkcs8", Accepted),
    ("rsa", "mislabeled", Accepted),
    ("plain", "pkcs8", Accepted),
    ("plain", "no-point", Accepted),
    ("plain", "no-point-pkcs8", Accepted),
    ("combined", "combined", Accepted),
    ("ca-true", "ca-true", Accepted),
    ("critical", "critical", Rejected("client certificate")),
    ("v1", "plain", Rejected("does not match")),
    ("for-servers", "for-servers", Rejected("client certificate")),
    ("p521", "p521", Accepted),
    ("p521", "p521-pkcs8", Accepted),
    ("p521", "p521-ca", Rejected("does not match")),
    ("rsa1024", "rsa1024", Unsupported("unsupported")),
];

/// The server's certificate, and an endpoint.
const ADDRESSES: [(&str, &str, Expected); 8] = [
    ("plain", "127.0.0.1:PORT", Accepted),
    ("plain", "HTTPS://127.0.0.1:PORT/", Accepted),
    ("plain", "https://127.0.0.1:PORT/v3?x", Accepted),
    ("plain", "127.0.0.1:PORT,", Accepted),
    ("plain", "https://[::ffff:127.0.0.1]:PORT", Accepted),
    ("names", "https://LOCALHOST:PORT", Accepted),
    ("names", "127.0.0.1:PORT", Rejected("not valid for 127.0.0.1")),
    ("plain", "https://user:word@127.0.0.1:PORT", Unsupported("user or password")),
];

/// One etcd, whose certificate is replaced between connections.
struct Bench {
    cli: Cli,
    etcds: Etcds,
}

impl Bench {
    fn new(cli: Cli, flags: &[&str]) -> Self {
        let file = |name: &str| cli.work().join(name).display().to_string();
        let own = [
            format!("--cert-file={}", file("served.crt")),
            format!("--key-file={}", file("served.key")),
            format!("--trusted-ca-file={}", file("bundle.crt")),
        ];
        serve(&cli, "plain");
        let flags: Vec<&str> = own.iter().map(String::as_str).chain(flags.iter().copied()).collect();
        let bench = Self { etcds: Etcds::start(DEFAULT_VERSION, 1, true, &flags), cli };
        wait_until("etcd serves", || bench.etcdctl(&bench.flags("127.0.0.1:PORT", "ca", ("plain", "plain")), "5s"));
        bench
    }

    fn flags(&self, endpoint: &str, ca: &str, (cert, key): (&str, &str)) -> Vec<String> {
        let endpoint = endpoint.replace("PORT", &self.etcds.nodes[0].client.number.to_string());
        let files = [format!("--cacert={ca}.crt"), format!("--cert={cert}.crt"), format!("--key={key}.key")];
        files.into_iter().chain([format!("--endpoints={endpoint}")]).collect()
    }

    fn etcdctl(&self, flags: &[String], timeout: &str) -> bool {
        let mut command = self.cli.command_at(&binary_dir(DEFAULT_VERSION).join("etcdctl"));
        command.args(flags).args(["--command-timeout", timeout, "member", "list"]);
        command.output().unwrap().status.success()
    }

    /// What differs from the expected result.
    fn compare(&self, server: &str, flags: &[String], expected: Expected) -> Option<String> {
        serve(&self.cli, server);
        let is_valid = !matches!(expected, Rejected(_) | Critical(_));
        // etcdctl retries a rejected connection until its timeout.
        if self.etcdctl(flags, if is_valid { "20s" } else { "300ms" }) != is_valid {
            return Some(format!("{server} {flags:?}: etcdctl contradicts {expected:?}"));
        }
        // `health` explains a failure.
        let command = if matches!(expected, Accepted) { "members" } else { "health" };
        let ran = self.cli.run(flags.iter().map(String::as_str).chain(["--no-ssh", command]));
        let message = format!("{} {}", ran.stdout, ran.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
        let is_right = match expected {
            Accepted => ran.code == 0 && message.contains("e1"),
            Critical(cause) => {
                let nagios = self.cli.run(flags.iter().map(String::as_str).chain(["health", "-o", "nagios"]));
                ran.code != 0 && message.contains(cause) && nagios.code == 2
            }
            Rejected(cause) | Unsupported(cause) => ran.code != 0 && message.contains(cause),
        };
        (!is_right).then(|| format!("{server} {flags:?}: expected {expected:?}, got {}: {message}", ran.code))
    }

    fn compare_servers(&self, cases: &[(&str, &str, Expected)]) -> Vec<String> {
        let compare = |&(server, ca, expected): &(&str, &str, Expected)| {
            self.compare(server, &self.flags("127.0.0.1:PORT", ca, ("plain", "plain")), expected)
        };
        cases.iter().filter_map(compare).collect()
    }
}

/// etcd reads these files for each connection.
fn serve(cli: &Cli, name: &str) {
    for ending in ["crt", "key"] {
        fs::copy(cli.work().join(format!("{name}.{ending}")), cli.work().join(format!("served.{ending}"))).unwrap();
    }
}

#[test]
fn etcdops_accepts_and_rejects_what_etcdctl_does() {
    let cli = Cli::new();
    let script = cli.write("make.sh", include_str!("tls_forms.sh"));
    let made = cli.command_at(Path::new("/bin/sh")).arg(script).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let bench = Bench::new(cli, &[]);
    let mut wrong = bench.compare_servers(&SERVERS);
    for (cert, key, expected) in CLIENTS {
        wrong.extend(bench.compare("plain", &bench.flags("127.0.0.1:PORT", "ca", (cert, key)), expected));
    }
    for (server, endpoint, expected) in ADDRESSES {
        wrong.extend(bench.compare(server, &bench.flags(endpoint, "ca", ("plain", "plain")), expected));
    }
    drop(bench.etcds);
    // TLS 1.2 signs the handshake in another way.
    let old = Bench::new(bench.cli, &["--tls-max-version=TLS1.2"]);
    wrong.extend(old.compare_servers(&SERVERS[..12]));
    assert!(wrong.is_empty(), "{wrong:#?}");
}
