//! Undoes a deletion without an earlier backup: with `history` and `restore-keys`, and with a recovery to a revision.

use super::*;
use crate::etcd::history::{State, check_random_history, json, state_at, undo};
use crate::support::keys::key;

struct Cluster {
    play: Play,
    endpoint: String,
}

impl Cluster {
    fn control(&self, line: &str) -> String {
        etcdctl(&binary_dir(DEFAULT_VERSION), &self.endpoint, &line.split(' ').collect::<Vec<_>>())
    }

    fn state(&self) -> State {
        state_at(DEFAULT_VERSION, &self.endpoint, 0)
    }

    fn header(&self, line: &str) -> u64 {
        let response: Value = serde_json::from_str(&self.control(&format!("{line} --write-out=json"))).unwrap();
        response["header"]["revision"].as_u64().unwrap()
    }

    /// From now on backups are encrypted, and only the last one is kept.
    fn encrypt(&self) {
        let identity = self.play.0.work().join("key");
        let encrypt = format!("{{to: [{}], identity: {}}}", key(&identity), identity.display());
        let text = fs::read_to_string(self.play.0.dir("data").join("etcdops/playground/inventory.yaml")).unwrap();
        let backups =
            format!("  playground:\n    backups: {{store: library, keep: {{last: 1}}, encrypt: {encrypt}}}\n");
        self.play.0.write("etcdops.yaml", &text.replace("  playground:\n", &backups));
    }

    /// The keys that were written after the last `health` come back too, although etcd has compacted them by then.
    fn undo_a_mass_deletion(&self) {
        let play = &self.play;
        for number in 0..10 {
            self.control(&format!("put /app/{number} v"));
        }
        let _ = play.run(&["health"]).code(0);
        self.control("put /late/key v");
        let (before, deleted) = (self.state(), self.header("del --prefix /"));
        let health = play.json(&["health"]);
        let problem = health["problems"].as_array().unwrap().iter().find(|problem| problem["code"] == "keys-lost");
        assert_eq!(problem.unwrap()["commands"][0]["argv"], serde_json::json!(["etcdops", "history"]));

        let history = json(&play.0, &["history"]);
        let (saved, change) = (history["backup"].as_str().unwrap(), &history["changes"][0]);
        assert_eq!((&change["prefix"], &change["keys"]), (&"/".into(), &before.len().into()), "{history}");
        self.control(&format!("compact {deleted}"));
        let refused = play.run(&["restore-keys", "--prefix", "/", "--revision", &(deleted - 1).to_string(), "--yes"]);
        let _ = refused.code(3).stderr_contains(&[
            "has been compacted",
            &format!("is {deleted}."),
            &format!("--from {saved}"),
        ]);
        assert!(self.state().is_empty());
        let _ = play.run(&["recover", "--from-backup", "--plan"]).code(2).stderr_contains(&["only if you name it"]);

        let _ = play.run(&undo(change)).code(0);
        assert!(self.state() == before);
        let _ = play.run(&["health", "--accept-state"]).code(0);
        let _ = play.run(&["defrag", "--compact", "--plan"]).code(0).stdout_contains(&["discards the key history"]);
    }

    /// The lease of one key was revoked after the revision, and the history is saved without quorum.
    fn recover_to_a_revision(&self) {
        let play = &self.play;
        let _ = play.run(&["backup", "--yes"]).code(0);
        let lease = self.control("lease grant 3600").split(' ').nth(1).unwrap().to_owned();
        let revision = self.header(&format!("put /session v --lease={lease}"));
        let before = self.state();
        self.control(&format!("lease revoke {lease}"));
        let last = self.header("del --prefix /app/");
        let stored = play.backups();
        play.kill("etcd-2");
        play.kill("etcd-3");
        let _ = play
            .run(&["history", "--prefix", "/app/"])
            .code(0)
            .stderr_contains(&["quorum"])
            .stdout_contains(&["deleted 10 keys"]);
        let _ = play.run(&["backups", "prune", "--yes"]).code(0);
        assert_eq!(play.backups()[1..], stored);

        let words = ["recover", "--from-backup", "--revision", &revision.to_string(), "--plan-out", "back.plan"];
        let _ = play.run(&words).code(0);
        let text = fs::read_to_string(play.0.work().join("back.plan")).unwrap();
        assert!(text.contains(&format!("all writes after revision {revision} (at least 2 revisions)")), "{text}");
        let _ = play.run(&["apply", "back.plan", "--yes"]).code(0);
        let time_to_live = self.control(&format!("lease timetolive {lease} --keys"));
        assert!(time_to_live.contains("TTL(60s)") && time_to_live.contains("/session"), "{time_to_live}");
        assert!(self.state() == before);
        assert!(self.header("get /session") > last);
        let default = json(&play.0, &["backups", "show"]);
        assert_eq!((&default["name"], &default["how"]), (&stored[0].as_str().into(), &"live".into()));
    }
}

#[test]
fn deletions_are_undone_from_the_key_history() {
    let play = Play::up();
    let endpoint = play.json(&["health"])["members"][0]["endpoint"].as_str().unwrap().to_owned();
    for seed in [101, 102] {
        check_random_history(&play.0, (DEFAULT_VERSION, &endpoint), seed, 120);
    }
    let cluster = Cluster { play, endpoint };
    cluster.encrypt();
    cluster.undo_a_mass_deletion();
    cluster.recover_to_a_revision();
}
