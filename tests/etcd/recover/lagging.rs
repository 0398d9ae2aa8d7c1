//! A member has been down while its last keys were deleted and compacted.

use std::process::Command;

use serde_json::Value;

use super::{MEMBERS, Play};
use crate::support::etcd::{DEFAULT_VERSION, binary_dir};
use crate::support::wait_until;

/// With 1.4 MB each, this many values fill a WAL segment.
const VALUES_PER_SEGMENT: usize = 48;

impl Play {
    #[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
    fn run_shell(&self, host: &str, script: &str) -> bool {
        let mut command = Command::new("bash");
        command.args(["-ec", script]).env_clear().envs(self.0.environment()).current_dir(self.dir(host));
        command.output().unwrap().status.success()
    }

    fn stop(&self, hosts: &[&str]) {
        for host in hosts {
            self.kill(host);
            // The ports stay open until the last thread has exited.
            let has_threads = "read -r pid _ <pid; readlink /proc/$pid/task/*/cwd | grep -q .";
            wait_until("etcd has exited", || !self.run_shell(host, has_threads));
        }
    }

    fn start(&self, hosts: &[&str]) {
        let _ = self.run(&[&["start", "--yes"], hosts].concat()).code(0);
    }

    fn restart_with(&self, hosts: &[&str], settings: &str) {
        self.stop(hosts);
        for host in hosts {
            assert!(self.run_shell(host, &format!("printf '%s\\n' {settings} >>env")));
        }
        self.start(hosts);
    }

    fn compact(&self) {
        let reply: Value = serde_json::from_str(&self.control(&["put", "latest", "x", "-w", "json"])).unwrap();
        self.control(&["compact", "--physical", &reply["header"]["revision"].to_string()]);
    }

    fn leave_etcd_2_behind(&self) {
        self.control(&["put", "kept", "x"]);
        self.control(&["put", "deleted", "x"]);
        let _ = self.run(&["stop", "etcd-2", "--yes"]).code(0);

        self.control(&["del", "deleted"]);
        self.compact();
    }

    fn fill_wal_segment(&self) {
        let endpoint = self.json(&["health"])["members"][0]["endpoint"].to_string();
        let etcdctl = binary_dir(DEFAULT_VERSION).join("etcdctl");
        let etcdctl = format!("{} --endpoints {endpoint} --command-timeout 1m", etcdctl.display());
        let put = format!("head -c 1400000 /dev/zero | {etcdctl} put large");
        // The small writes cause a Raft snapshot in the new segment.
        let script = format!(
            "for _ in $(seq {VALUES_PER_SEGMENT}); do {put}; done; for _ in $(seq 25); do {etcdctl} put large x; done"
        );
        assert!(self.run_shell("etcd-1", &script));
        self.compact();
    }

    fn has_first_wal_segment(&self) -> bool {
        self.dir("etcd-1").join("data/member/wal/0000000000000000-0000000000000000.wal").exists()
    }

    /// etcd creates a database, and then exits because its member has been bootstrapped before.
    fn wipe_etcd_3_and_let_it_try_to_start(&self) {
        self.stop(&["etcd-3"]);
        let script = r#"rm -r data/member; mapfile -t settings <env; timeout 20 env "${settings[@]}" "$(<argv)""#;
        assert!(!self.run_shell("etcd-3", script));
        assert!(self.dir("etcd-3").join("data/member/snap/db").exists());
    }

    fn output_of(&self, words: &[&str]) -> String {
        let output = self.run(words).code(0);
        format!("{} {}", output.stdout, output.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn lagging_member_and_unused_directory_are_not_reported_as_data_loss() {
    for version in ["3.4.23", "3.6.16"] {
        let play = Play::with_version(version);
        play.leave_etcd_2_behind();
        play.wipe_etcd_3_and_let_it_try_to_start();

        let output = play.output_of(&["recover", "--yes"]);
        assert!(output.contains("Data loss none"), "{version}: {output}");
        assert_eq!(play.control(&["get", "kept", "--print-value-only"]).trim(), "x");
        assert_eq!(play.backups(), [""; 0]);

        let planned = play.output_of(&["replace-member", "etcd-3", "--plan"]);
        assert!(
            planned.contains("Data loss none")
                && !planned.contains("not compared")
                && !planned.contains("unreadable")
                && !planned.contains("has its data"),
            "{version}: {planned}"
        );
    }
}

#[test]
fn data_of_a_lagging_member_is_backed_up_once_the_wal_is_purged() {
    let play = Play::up();
    play.leave_etcd_2_behind();
    play.restart_with(&["etcd-1", "etcd-3"], "ETCD_SNAPSHOT_COUNT=10");
    play.fill_wal_segment();

    let planned = play.output_of(&["replace-member", "etcd-2", "--plan"]);
    assert!(play.has_first_wal_segment() && planned.contains("Data loss none"), "{planned}");

    play.restart_with(&["etcd-1", "etcd-3"], "ETCD_MAX_WALS=1");
    wait_until("etcd has purged its WAL", || !play.has_first_wal_segment());
    play.wipe_etcd_3_and_let_it_try_to_start();

    let output = play.output_of(&["recover", "--yes"]);
    assert!(output.contains("any writes that only etcd-2 has (saved as a backup)"), "{output}");
    assert_eq!(play.control(&["get", "kept", "--print-value-only"]).trim(), "x");

    let backups = play.backups();
    assert!(backups[0].ends_with("old-history-etcd-2"), "{backups:?}");
    assert_eq!(play.run(&["backups", "get", "deleted", "--from", &backups[0]]).code(0).stdout.trim(), "x");
}

/// After the restart of all members and after the rollback, the election begins in the same term.
#[test]
fn longer_log_of_a_rolled_back_cluster_does_not_rule_out_data_loss() {
    let play = Play::up();
    play.control(&["put", "kept", "x"]);
    play.stop(&MEMBERS);
    for host in MEMBERS {
        assert!(play.run_shell(host, "cp -a data/member image"));
    }
    play.start(&MEMBERS);
    play.control(&["put", "only-on-etcd-2", "x"]);
    let _ = play.run(&["stop", "etcd-2", "--yes"]).code(0);

    play.stop(&["etcd-1", "etcd-3"]);
    for host in ["etcd-1", "etcd-3"] {
        assert!(play.run_shell(host, "rm -r data/member; mv image data/member"));
    }
    let _ = play.run(&["start", "etcd-1", "etcd-3", "--yes", "--accept", "data_loss"]).code(0);
    for _ in 0..10 {
        play.compact();
    }

    let planned = play.output_of(&["replace-member", "etcd-2", "--plan"]);
    assert!(planned.contains("writes that only etcd-2 has (saved as a backup)"), "{planned}");
}
