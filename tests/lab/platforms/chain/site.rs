//! A lab with a layout, its operator, and the state that the cluster must have after each step.

use std::time::{Duration, Instant};
use std::{fs, thread};

use serde::Deserialize;
use serde_json::Value;

use crate::support::lab::{Finished, Lab};

const ETCDOPS: &str = env!("CARGO_BIN_EXE_etcdops");
const DEADLINE: Duration = Duration::from_secs(90);

/// The error describes a failure, with its evidence.
pub type Checked<T = ()> = Result<T, String>;

#[derive(Clone, Deserialize)]
pub struct Member {
    pub host: String,
    pub name: String,
    pub data_dir: String,
}

/// The lab's `layout.json`. The strings are shell commands, which `tests/lab/layouts/facts.py` describes.
#[derive(Deserialize)]
pub struct Layout {
    pub members: Vec<Member>,
    pub has_unit: bool,
    pub start: String,
    pub stop: String,
    pub debug_lines: String,
    service_state: String,
    invariants: String,
}

pub struct StepContext {
    pub lab: Lab,
    pub layout: Layout,
    pub conditions: Vec<String>,
    /// The number of keys that each member must have.
    keys: usize,
    /// The enabled units and the other etcd services of each host, as they were installed.
    invariants: Vec<String>,
}

impl StepContext {
    /// Boots a layout with its conditions, and writes five keys.
    pub fn up(setup: &str, options: &[&str]) -> Self {
        let words: Vec<&str> = setup.split(' ').collect();
        let mut arguments = [&["--settled", "--layout", words[0]], options].concat();
        arguments.extend(words[1..].iter().flat_map(|condition| ["--condition", *condition]));
        let lab = Lab::up(&arguments);
        let layout = serde_json::from_str(&fs::read_to_string(lab.dir().join("layout.json")).unwrap()).unwrap();
        let conditions = words[1..].iter().map(ToString::to_string).collect();
        let mut context = Self { lab, layout, conditions, keys: 5, invariants: Vec::new() };
        for key in 0..context.keys {
            context.put(&format!("/chain/{key}")).unwrap();
        }
        context.invariants = context.on_all(&context.layout.invariants).unwrap();
        context
    }

    pub fn has_inventory(&self) -> bool {
        self.lab.bastion().home().join(".config/etcdops/etcdops.yaml").exists()
    }

    /// Lets the other steps run even if `init` fails.
    pub fn init_or_use_the_labs_inventory(&self) {
        self.etcdops(&["init", "etcd-1", "--yes"]);
        if !self.has_inventory() {
            let copy = r#"install -D -m 600 "$ETCDOPS_CONFIG" .config/etcdops/etcdops.yaml"#;
            Finished::from(self.lab.bastion().command("sh", &["-c", copy]).output().unwrap()).expect_success();
        }
    }

    /// Runs etcdops with the operator's own inventory.
    pub fn etcdops(&self, arguments: &[&str]) -> Finished {
        // Other tests load this machine. The conditions that cause delays must work with the default timeout.
        let has_delays = self.conditions.iter().any(|condition| condition == "firewall" || condition == "slow-jump");
        let timeout = if has_delays { "--unset=ETCDOPS_TIMEOUT" } else { "ETCDOPS_TIMEOUT=30s" };
        let words =
            [&["--unset=ETCDOPS_CONFIG", timeout, "timeout", "--kill-after=5", "300", ETCDOPS], arguments].concat();
        let ended: Finished = self.lab.bastion().command("env", &words).output().unwrap().into();
        println!("{}", transcript(arguments, &ended));
        ended
    }

    /// Runs etcdops, which must exit with this code. Returns all its output.
    pub fn exits(&self, code: i32, arguments: &[&str]) -> Checked<String> {
        let ended = self.etcdops(arguments);
        require(ended.code == Some(code), || format!("expected exit code {code}\n{}", transcript(arguments, &ended)))?;
        Ok(ended.stdout + &ended.stderr)
    }

    /// Runs etcdops, which must refuse and leave the services and the data directories as they are.
    pub fn refuses(&self, arguments: &[&str]) -> Checked<String> {
        let state = || -> Checked<Vec<String>> {
            let of = |member: &Member| {
                let script = format!("{}; ls -d {}*/member; true", self.layout.service_state, member.data_dir);
                self.on(member, &script)
            };
            self.layout.members.iter().map(of).collect()
        };
        let before = state()?;
        let refusal = self.exits(3, arguments)?;
        let after = state()?;
        require(before == after, || format!("a refusal changed the hosts from {before:#?} to {after:#?}"))?;
        Ok(refusal)
    }

    /// Runs a shell command as root on the member's host.
    pub fn on(&self, member: &Member, script: &str) -> Checked<String> {
        let ended = self.lab.try_exec(&member.host, script);
        require(ended.code == Some(0), || format!("`{script}` failed on {}: {ended:#?}", member.host))?;
        Ok(ended.stdout)
    }

    /// Runs a shell command on all hosts in parallel.
    pub fn on_all(&self, script: &str) -> Checked<Vec<String>> {
        thread::scope(|scope| {
            let spawn = |member| scope.spawn(move || self.on(member, script));
            let threads: Vec<_> = self.layout.members.iter().map(spawn).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        })
    }

    pub fn etcdctl(&self, member: &Member, arguments: &[&str]) -> Checked<Value> {
        let ended = self.lab.etcdctl_on(&member.host, &[arguments, &["--write-out=json"]].concat());
        require(ended.code == Some(0), || format!("etcdctl {arguments:?} failed on {}: {ended:#?}", member.host))?;
        serde_json::from_str(&ended.stdout).map_err(|error| format!("{error}: {ended:#?}"))
    }

    /// Writes a key that `verify` does not expect.
    pub fn put(&self, key: &str) -> Checked {
        eventually(|| self.etcdctl(&self.layout.members[0], &["put", key, "value"]).map(drop))
    }

    /// Writes one more key that every member must have from now on.
    pub fn add_key(&mut self) -> Checked {
        self.keys += 1;
        self.put(&format!("/chain/{}", self.keys - 1))
    }

    /// Every member has all keys and lists all members as voters, and nothing else on the hosts has changed.
    pub fn verify(&self) -> Checked {
        for member in &self.layout.members {
            eventually(|| self.verify_member(member))?;
        }
        let found = self.on_all(&self.layout.invariants)?;
        require(found == self.invariants, || format!("other units changed from {:#?} to {found:#?}", self.invariants))
    }

    fn verify_member(&self, member: &Member) -> Checked {
        let range = self.etcdctl(member, &["get", "--prefix", "/chain/", "--keys-only"])?;
        let keys = range["kvs"].as_array().map_or(0, Vec::len);
        require(keys == self.keys, || format!("{} has {keys} keys instead of {}", member.host, self.keys))?;
        let list = self.etcdctl(member, &["member", "list"])?;
        let listed = list["members"].as_array().into_iter().flatten();
        let mut voters: Vec<_> =
            listed.map(|listed| listed["name"].as_str().filter(|_| listed["isLearner"] != true)).collect();
        voters.sort_unstable();
        let expected: Vec<_> = self.layout.members.iter().map(|member| Some(member.name.as_str())).collect();
        require(voters == expected, || format!("{} does not list the expected voters: {list}", member.host))
    }
}

pub fn require(holds: bool, failure: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(failure()) }
}

/// Repeats a check until it passes, or returns its last failure after the deadline.
pub fn eventually(mut check: impl FnMut() -> Checked) -> Checked {
    let began = Instant::now();
    loop {
        match check() {
            Err(_) if began.elapsed() < DEADLINE => thread::sleep(Duration::from_millis(500)),
            result => return result,
        }
    }
}

fn transcript(arguments: &[&str], ended: &Finished) -> String {
    let stdout: String = ended.stdout.split_inclusive('\n').take(60).collect();
    format!("$ etcdops {}\n{stdout}{}[exit code {:?}]", arguments.join(" "), ended.stderr, ended.code)
}
