//! Copies of backups in a real server of object storage: made, listed, kept by rules, and brought back when the library is lost.

mod compatibility;
mod deletion;
mod retries;
mod unusable;

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener};

use serde_json::Value;

use crate::etcd::backups_memory::most;
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::keys::key;
use crate::support::s3::{BUCKET, KEY, Relay, SECRET, Storage, credentials, entries};
use crate::support::wait_until;

/// Text that no copy may contain unencrypted.
const VALUE: &str = "the-password-of-the-payments-database";
const CONTAINER_ENDPOINT: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";

struct World {
    etcds: Etcds,
    storage: Storage,
    cli: Cli,
}

impl World {
    /// One etcd with a key; its backups have copies. `more`: further keys of the place.
    fn new(more: &str) -> Self {
        let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
        wait_until("etcd serves", || etcds.etcdctl(0, &["put", "secret", VALUE]).status.success());
        let (storage, mut cli) = (Storage::start(), Cli::new());
        let metadata = metadata();
        for name in ["AWS_EC2_METADATA_SERVICE_ENDPOINT", CONTAINER_ENDPOINT, "AWS_ENDPOINT_URL_STS"] {
            cli.set(name, &metadata);
        }
        credentials(&cli, SECRET);
        let world = Self { etcds, storage, cli };
        world.inventory(&world.storage.place(more));
        world
    }

    fn inventory(&self, place: &str) {
        let path = self.cli.work().join("key");
        let to = if path.exists() {
            fs::read_to_string(self.cli.work().join("key.pub")).unwrap()
        } else {
            let to = key(&path);
            self.cli.write("key.pub", &to);
            to
        };
        let text = format!(
            "clusters:\n  c:\n    endpoints: [{}]\n    backups:\n      store: library\n      encrypt: {{to: {to}, identity: key}}\n      \
             copies: {place}\n",
            self.etcds.url(0)
        );
        self.cli.write("etcdops.yaml", &text);
    }

    /// Sends all later requests through a new relay. `more`: further keys of the place.
    fn use_relay(&self, more: &str) -> Relay {
        let relay = Relay::start(&self.storage);
        self.inventory(&relay.place(more));
        relay
    }

    fn backup(&self) {
        let _ = self.cli.run(["backup", "--yes"]).code(0);
    }

    fn copies(&self) -> Vec<String> {
        entries(&self.storage.copies("c"))
    }

    fn lose_backup_store(&self) {
        fs::remove_dir_all(self.cli.work().join("library")).unwrap();
    }

    /// What `health` says about copies.
    fn complaint(&self) -> Option<String> {
        let told = self.cli.run(["health", "-o", "json"]).stdout;
        let told: Value = serde_json::from_str(&told).unwrap();
        let problems = told["problems"].as_array().unwrap().iter();
        let mut texts = problems.filter_map(|problem| problem["text"].as_str());
        texts.find(|text| text.contains("s3://")).map(str::to_owned)
    }
}

#[test]
fn backups_are_fetched_from_off_site_copies_if_the_store_is_lost() {
    let world = World::new("");
    let cli = &world.cli;
    let _ = cli.run(["config", "check"]).stdout_contains(&["s3://etcd-backups/etcd is readable and writable"]);
    assert_eq!(entries(&world.storage.copies("c")), [""; 0], "the trial leaves nothing");
    let _ = cli
        .run(["backup", "--plan", "-v"])
        .code(0)
        .stdout_contains(&["copy new backups, encrypted, to s3://etcd-backups/etcd"]);
    world.backup();
    let [name] = world.copies().try_into().unwrap();
    let dir = world.storage.copies("c").join(&name);
    assert_eq!(entries(&dir), [".made-by-etcdops", "cluster.json", "manifest.json", "snapshot.db.zst.age"]);
    for file in entries(&dir) {
        let bytes = fs::read(dir.join(file)).unwrap();
        assert!(!bytes.windows(VALUE.len()).any(|part| part == VALUE.as_bytes()));
    }
    assert_eq!(world.complaint(), None);
    let _ = cli.run(["backups", "list"]).code(0).stdout_contains(&["has copies of 1 of 1 backup"]);

    world.lose_backup_store();
    let _ = cli.run(["backups", "list"]).code(0).stdout_contains(&["Only in s3://etcd-backups/etcd:", &name]);
    let listed: Value = serde_json::from_str(&cli.run(["backups", "list", "-o", "json"]).code(0).stdout).unwrap();
    assert_eq!(listed["copies"][0]["backups"][0]["name"], name.as_str(), "{listed:#}");
    let _ = cli.run(["backups", "fetch"]).code(0).stderr_contains(&["(SHA-256 verified)"]);
    let _ = cli.run(["backups", "get", "secret", "--from", &name]).code(0).stdout(VALUE);

    // What is damaged or missing here comes back, too.
    let here = cli.work().join("library/c").join(&name).join("snapshot.db.zst.age");
    let whole = fs::read(&here).unwrap();
    etcdops::base::files::replace(&here, &[&whole[1..], b"x"].concat()).unwrap();
    let _ = cli.run(["backups", "fetch", &name]).code(0);
    assert!(fs::read(&here).unwrap() == whole);
    fs::remove_file(&here).unwrap();
    let _ = cli.run(["backups", "fetch", &name]).code(0);
    assert!(fs::read(&here).unwrap() == whole);

    // One byte less or another one is noticed, and nothing of it stays.
    world.lose_backup_store();
    let file = dir.join("snapshot.db.zst.age");
    let mut bytes = fs::read(&file).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    etcdops::base::files::replace(&file, &bytes).unwrap();
    let _ = cli
        .run(["backups", "fetch", &name])
        .code(3)
        .stderr_contains(&["the copy is damaged", "backup store is unchanged"]);
    assert_eq!(entries(&cli.work().join("library/c")), [""; 0]);
    etcdops::base::files::replace(&file, &bytes[..last]).unwrap();
    let _ = cli.run(["backups", "list"]).code(0).stdout_contains(&["DAMAGED"]);
    let _ = cli.run(["backups", "list", "-o", "json"]).code(0).stdout_contains(&["the copy has"]);
    let _ = cli.run(["backups", "fetch", &name]).code(3).stderr_contains(&["the copy has"]);
}

#[test]
fn a_copy_that_fails_is_reported_until_it_succeeds() {
    let mut world = World::new("");
    world.storage.down();
    let _ =
        world.cli.run(["backup", "--yes"]).code(1).stderr_contains(&["s3://etcd-backups/etcd", "Connection refused"]);
    let complaint = world.complaint().unwrap();
    assert!(complaint.contains("could not be copied to s3://etcd-backups/etcd"), "{complaint}");
    // The backup itself is there, and nothing of it is blocked.
    let _ = world.cli.run(["backups", "verify"]).code(0);
    world.storage.up();
    let _ = world.cli.run(["backups", "sync", "--plan"]).code(0).stderr_contains(&["upload "]);
    assert_eq!(world.copies(), [""; 0]);
    let _ = world.cli.run(["backups", "sync"]).code(0).stderr_contains(&["up to date"]);
    assert_eq!((world.complaint(), world.copies().len()), (None, 1));

    // What is wrong is said in words, and what to do about it.
    let check = |words: &str| {
        let _ = world.cli.run(["config", "check"]).code(2).stdout_contains(&[words]);
    };
    credentials(&world.cli, "another-secret");
    check("the secret key of profile default");
    credentials(&world.cli, SECRET);
    world.inventory(&world.storage.place("").replace(BUCKET, "missing"));
    check("there is no such bucket");
    fs::remove_dir_all(world.cli.dir("home").join(".aws")).unwrap();
    check("~/.aws/credentials");
    let plain = format!(
        "clusters:\n  c:\n    endpoints: [{}]\n    backups: {{copies: s3://etcd-backups}}\n",
        world.etcds.url(0)
    );
    world.cli.write("etcdops.yaml", &plain);
    let _ = world.cli.run(["health"]).code(2).stderr_contains(&["backups must be encrypted", "encrypt: {to: age1"]);
}

#[test]
fn off_site_retention_is_separate_and_keeps_the_newest_copy() {
    let world = World::new(", keep: {last: 1}");
    world.backup();
    let first = world.copies();
    world.backup();
    let second = world.copies();
    assert!(second.len() == 1 && first != second, "{first:?} {second:?}");
    assert_eq!(entries(&world.cli.work().join("library/c")).iter().filter(|name| !name.starts_with('.')).count(), 2);
}

/// 1.4 MB that cannot be compressed.
fn noise(state: &mut u64) -> Vec<u8> {
    let mut next = || {
        for (left, by) in [(true, 13), (false, 7), (true, 17)] {
            *state ^= if left { *state << by } else { *state >> by };
        }
        state.to_le_bytes()
    };
    (0..175_000).flat_map(|_| next()).collect()
}

#[test]
fn large_backup_is_uploaded_in_parts_and_a_partial_upload_is_not_listed() {
    let mut world = World::new("");
    world.storage.down();
    let _ = world.cli.run(["backup", "--yes"]).code(1);
    world.storage.up();
    let small = most(&world.cli, &["backups", "sync"]);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = etcd_client::Client::connect([world.etcds.url(0)], None).await.unwrap();
        let mut state = 1;
        for number in 0..90 {
            client.put(format!("large{number}"), noise(&mut state), None).await.unwrap();
        }
    });
    world.storage.down();
    let _ = world.cli.run(["backup", "--yes"]).code(1);
    world.storage.up();

    let mut upload = world.cli.command().args(["backups", "sync"]).spawn().unwrap();
    wait_until("the first part has arrived", || world.storage.has_parts());
    world.storage.freeze();
    upload.kill().unwrap();
    let _ = upload.wait();
    world.storage.thaw();
    let listed: Value = serde_json::from_str(&world.cli.run(["backups", "list", "-o", "json"]).code(0).stdout).unwrap();
    assert_eq!(listed["copies"][0]["backups"].as_array().unwrap().len(), 1, "{listed:#}");

    let large = most(&world.cli, &["backups", "sync"]);
    assert_eq!(world.copies().len(), 2);
    let more = large.saturating_sub(small);
    println!("{small} and {large} bytes of memory");
    assert!(more < 60_000_000, "{more} bytes more for a file of 126 MB");
}

/// A metadata service on loopback that knows one role; it answers for as long as the test runs.
fn metadata() -> String {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for socket in listener.incoming() {
            let mut socket = BufReader::new(socket.unwrap());
            let mut request = String::new();
            let _ = socket.read_line(&mut request);
            let mut header = String::new();
            while socket.read_line(&mut header).is_ok_and(|length| length > 2) {
                header.clear();
            }
            let response = match request.split(' ').nth(1).unwrap_or_default() {
                "/latest/api/token" => "token".to_owned(),
                path if path.ends_with("/security-credentials/") => "bastion".to_owned(),
                _ => format!(
                    "{{\"Code\":\"Success\",\"AccessKeyId\":\"{KEY}\",\"SecretAccessKey\":\"{SECRET}\",\"Token\":\"\",\"Expiration\":\"2099-01-01T00:00:00Z\"}}"
                ),
            };
            let length = response.len();
            let _ = write!(
                socket.get_mut(),
                "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{response}"
            );
        }
    });
    url
}

#[test]
fn instance_role_is_used_only_if_the_inventory_enables_it() {
    let mut world = World::new("");
    fs::remove_dir_all(world.cli.dir("home").join(".aws")).unwrap();
    let _ = world.cli.run(["config", "check"]).code(2).stdout_contains(&["there are no credentials"]);
    world.inventory(&world.storage.place(", instance_role: true"));
    let _ = world.cli.run(["config", "check"]).stdout_contains(&["s3://etcd-backups/etcd is readable and writable"]);
    world.cli.set(CONTAINER_ENDPOINT, "");
    let _ = world.cli.run(["config", "check"]).stdout_contains(&["s3://etcd-backups/etcd is readable and writable"]);
}
