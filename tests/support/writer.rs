//! The lab's standard workload: a writer that puts numbered keys, a watcher of those keys, and a keep-alive for a
//! leased key.
//!
//! The watcher and the keep-alive start on the first host. They move to the next host when their member stops
//! responding, and the watcher continues from its last revision. End the workload before a recovery or a compaction,
//! after which etcd promises neither events nor leases.

#![expect(clippy::disallowed_methods, reason = "tests start processes of their own")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use super::lab::Lab;
use super::wait_until;

const SCRIPT: &str = include_str!("writer.py");
const TLS_FILES: [(&str, &str); 3] = [("CACERT", "ca.crt"), ("CERT", "client.crt"), ("KEY", "client.key")];

/// The events that the clients have reported so far.
#[derive(Default)]
struct Events {
    /// The number of each acknowledged write, with its time in seconds.
    acknowledged: Vec<(u64, f64)>,
    watched: BTreeSet<u64>,
    renewals: usize,
    /// Reconnects and errors.
    notes: Vec<String>,
}

/// Runs until [`Self::end`] is called, or until it is dropped.
pub struct Writer {
    child: Child,
    run_flag: PathBuf,
    endpoints: String,
    /// For certificates that the lab's etcdctl does not know.
    tls_flags: Vec<String>,
    log: PathBuf,
}

impl Writer {
    /// Returns once the watcher has received a write and the lease was renewed. `version` is the lab's exact etcd
    /// version.
    pub fn start(lab: &Lab, version: &str, hosts: &[&str]) -> Self {
        Self::spawn(lab, version, hosts, &lab.dir().join("pki"))
    }

    /// Like [`Self::start`], over TLS in a lab that began without it. `pki` has `ca.crt`, `client.crt` and `client.key`.
    pub fn start_with_tls(lab: &Lab, version: &str, hosts: &[&str], pki: &Path) -> Self {
        let mut writer = Self::spawn(lab, version, hosts, pki);
        for (flag, file) in TLS_FILES {
            writer.tls_flags.push(format!("--{}={}", flag.to_lowercase(), pki.join(file).display()));
        }
        writer
    }

    fn spawn(lab: &Lab, version: &str, hosts: &[&str], pki: &Path) -> Self {
        let home = lab.bastion().home();
        let run_flag = home.join("writer.go");
        let log = home.join("writer.log");
        fs::write(&run_flag, "").unwrap();

        let scheme = if pki.exists() { "https" } else { "http" };
        let port = |host: &str| if host.contains(':') { "" } else { ":2379" };
        let urls: Vec<String> = hosts.iter().map(|host| format!("{scheme}://{host}{}", port(host))).collect();
        let endpoints = urls.join(",");

        let cache = std::env::var("ETCDOPS_CACHE").unwrap_or_else(|_| "/var/cache/etcdops".to_owned());
        let etcdctl = format!("{cache}/etcd/{version}/etcdctl");
        let mut environment = vec!["ETCDCTL_API=3".to_owned(), format!("ETCDCTL_ENDPOINTS={endpoints}")];
        if pki.exists() {
            for (name, file) in TLS_FILES {
                environment.push(format!("ETCDCTL_{name}={}", pki.join(file).display()));
            }
        }
        if let Ok(password) = fs::read_to_string(lab.dir().join("password")) {
            environment.push(format!("ETCDCTL_USER=root:{}", password.trim()));
        }

        let mut argv: Vec<&str> = environment.iter().map(String::as_str).collect();
        let flag = run_flag.display().to_string();
        argv.extend(["python3", "-c", SCRIPT, &etcdctl, &flag]);
        let child = lab
            .bastion()
            .command("env", &argv)
            .stdin(Stdio::null())
            .stdout(fs::File::create(&log).unwrap())
            .spawn()
            .unwrap();

        let mut writer = Self { child, run_flag, endpoints, tls_flags: Vec::new(), log };
        writer.wait_for("the watcher and the keep-alive are connected", |events| {
            !events.watched.is_empty() && events.renewals > 0
        });
        writer
    }

    fn events(&self) -> Events {
        let text = fs::read_to_string(&self.log).unwrap_or_default();
        let mut events = Events::default();
        for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["acknowledged", number, at] => {
                    events.acknowledged.push((number.parse().unwrap(), at.parse().unwrap()));
                }
                ["watched", number] => drop(events.watched.insert(number.parse().unwrap())),
                ["renewed"] => events.renewals += 1,
                _ => events.notes.push(line.to_owned()),
            }
        }
        events
    }

    fn wait_for(&mut self, what: &str, is_true: impl Fn(&Events) -> bool) {
        wait_until(what, || {
            assert_eq!(self.child.try_wait().unwrap(), None, "the workload exited early");
            is_true(&self.events())
        });
    }

    /// Asserts that at most `limit` writes in a row have failed so far. A write fails if it is rejected or times out.
    #[track_caller]
    pub fn assert_failures_in_a_row(&mut self, limit: u64) {
        self.next_write();
        let failed = self.events().acknowledged.windows(2).map(|pair| pair[1].0 - pair[0].0 - 1).max().unwrap();
        assert!(failed <= limit, "{failed} writes in a row failed");
    }

    /// Waits for one more acknowledged write, and returns its number.
    fn next_write(&mut self) -> u64 {
        let done = self.events().acknowledged.len();
        self.wait_for("one more write is acknowledged", |events| events.acknowledged.len() > done);
        self.events().acknowledged[done].0
    }

    /// Ends the workload after one more acknowledged write. Asserts that every acknowledged key exists, that the
    /// watcher received every acknowledged write, and that the leased key survived. Returns the number of writes and
    /// the longest time between two of them.
    #[track_caller]
    pub fn end(mut self, lab: &Lab) -> (usize, Duration) {
        let newest = self.next_write();
        self.wait_for("the watcher catches up", |events| events.watched.last() >= Some(&newest));
        fs::remove_file(&self.run_flag).unwrap();
        assert!(self.child.wait().unwrap().success(), "the workload failed");

        let Events { acknowledged, watched, .. } = self.events();
        let numbers = || acknowledged.iter().map(|(number, _)| *number);
        let mut command = vec!["--endpoints", &self.endpoints, "get"];
        command.extend(self.tls_flags.iter().map(String::as_str));
        let get = |arguments: &[&str]| lab.etcdctl(&[&command, arguments].concat());
        let stored = get(&["--prefix", "--keys-only", "writer/"]);
        let stored: BTreeSet<&str> = stored.lines().collect();
        let lost: Vec<u64> = numbers().filter(|number| !stored.contains(format!("writer/{number}").as_str())).collect();
        assert!(lost.is_empty(), "{} acknowledged writes are lost: {lost:?}", lost.len());
        let missed: Vec<u64> = numbers().filter(|number| *number <= newest && !watched.contains(number)).collect();
        assert!(missed.is_empty(), "the watcher missed {} acknowledged writes: {missed:?}", missed.len());
        assert_eq!(get(&["--print-value-only", "leased"]), "alive\n", "the leased key is lost");

        let gaps = acknowledged.windows(2).map(|pair| pair[1].1 - pair[0].1);
        (acknowledged.len(), Duration::from_secs_f64(gaps.fold(0.0, f64::max)))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // After a failed test the clients exit on their own.
        let _gone = fs::remove_file(&self.run_flag);
        if std::thread::panicking() {
            let notes = self.events().notes;
            println!("last notes of the workload:\n{}", notes[notes.len().saturating_sub(20)..].join("\n"));
        }
    }
}
