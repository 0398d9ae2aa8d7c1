//! Runs the events and commands of a sequence on real hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::process::Child;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustix::process::Signal;
use tempfile::NamedTempFile;

use crate::support::lab::{Bastion, Finished, Lab};
use crate::support::repair::Repair;
use crate::support::runs::{journal, signal};
use crate::support::sequence::{Change, Outcome, Record, Setup, Store, Testbed, Truth, Writes, host};
use crate::support::wait_until;

const DATA: &str = "/var/lib/etcd/default";
/// Simulates a disk snapshot, so it is outside the directories that `recover --put-back` searches.
const IMAGE: &str = "/var/spool/image";
const LAYOUT: &str = "ls /var/lib/etcd /etc/systemd/system/etcd.service.d 2>&1; cksum /etc/default/etcd";
/// Most of a WAL file is preallocated and empty.
const USED_BYTES: &str = "4M";
const FIND_KEYS: &str = "LC_ALL=C grep -a -h -o 'write-[0-9]*-key'";
const START: &str = "systemctl reset-failed etcd; systemctl start --no-block etcd";
const STOP: &str = "systemctl stop --no-block etcd; sleep 0.3; systemctl kill -s KILL etcd; systemctl stop etcd";
const V2_KEY: &str = "http://127.0.0.1:2379/v2/keys/app/config";
/// A running member that does not serve within this time is assumed to have no quorum.
const ELECTION: Duration = Duration::from_secs(10);

pub struct RealHosts {
    pub lab: Lab,
    accounts: [Bastion; 2],
    setup: Setup,
    /// The flag with which etcdctl logs in, if any.
    login: String,
    /// The inventory without its backups and hosts.
    inventory: String,
    mistyped: Option<usize>,
    has_retention: bool,
    /// The hosts that are off, with the writes on their disks.
    off: BTreeMap<usize, Writes>,
    isolated: BTreeSet<usize>,
    attempted: u64,
    acknowledged: Writes,
    /// `None` if something has happened since the members were last queried.
    serving: Option<BTreeSet<usize>>,
}

pub struct Process {
    child: Child,
    output: NamedTempFile,
}

impl Drop for Process {
    fn drop(&mut self) {
        let _already_exited = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl Store {
    /// Parses the output of `etcdctl get -w json`.
    pub fn parse(json: &str) -> Option<Self> {
        let response: serde_json::Value = serde_json::from_str(json).ok()?;
        let decode = |field: &serde_json::Value| {
            String::from_utf8(STANDARD.decode(field.as_str().unwrap_or_default()).unwrap()).unwrap()
        };

        let mut keys = BTreeMap::new();
        for pair in response["kvs"].as_array().into_iter().flatten().filter(|pair| pair["lease"].is_null()) {
            let record = Record { value: decode(&pair["value"]), mod_revision: pair["mod_revision"].as_u64()? };
            keys.insert(decode(&pair["key"]), record);
        }
        Some(Self { revision: response["header"]["revision"].as_u64()?, keys })
    }
}

impl RealHosts {
    pub fn new(setup: Setup) -> Self {
        let members = setup.members.to_string();
        let version = format!("3.{}", setup.minor);
        let mut options = vec!["--members", &members, "--spare", "2", "--etcd", &version];
        options.extend(setup.past.lab_options());
        if setup.has_small_disks {
            options.extend(Lab::SMALL_DISKS);
        }
        let lab = Lab::up(&options);

        let password = fs::read_to_string(lab.dir().join("password"));
        let login = password.map_or_default(|password| format!("--user root:{}", password.trim()));
        let written = fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
        let inventory = written.split_once("    hosts:").unwrap().0.to_owned();
        let accounts = ["first", "second"].map(|name| lab.other_bastion(name));
        let mut hosts = Self {
            lab,
            accounts,
            setup,
            login,
            inventory,
            mistyped: None,
            has_retention: false,
            off: BTreeMap::new(),
            isolated: BTreeSet::new(),
            attempted: 0,
            acknowledged: Writes::new(),
            serving: None,
        };

        hosts.write_inventory();
        assert_eq!(hosts.write(3).len(), 3);
        hosts.accounts[0].etcdops(&["backup", "--yes"]).expect_success();

        for number in 1..=setup.members {
            let save = format!("etcdctl {} snapshot save /root/first.db && cp -a {DATA} {IMAGE}", hosts.login);
            hosts.lab.exec(&host(number), &save);
        }

        let neighbor = host(setup.neighbor());
        let configure = format!("echo ETCD_INITIAL_CLUSTER={neighbor}=http://{neighbor}:2380 >>/etc/default/etcd");
        hosts.lab.exec(
            &neighbor,
            &format!("{configure}; systemctl start etcd && for n in $(seq 7); do etcdctl put other-$n x; done"),
        );
        hosts
    }

    fn write_inventory(&self) {
        let store = self.lab.bastion().home().join("store");
        let retention = if self.has_retention { ", keep: {last: 1}" } else { "" };
        let hosts = self.setup.inventory_hosts(self.mistyped);

        let text = format!("{}    backups: {{store: {}{retention}}}\n{hosts}", self.inventory, store.display());
        fs::write(self.lab.dir().join("etcdops.yaml"), text).unwrap();
    }

    fn etcdctl(&self, number: usize, arguments: &str) -> Finished {
        let login = &self.login;
        self.lab.try_exec(
            &host(number),
            &format!("ETCDCTL_API=3 etcdctl {login} --dial-timeout 2s --command-timeout 2s {arguments}"),
        )
    }

    fn powered(&self) -> impl Iterator<Item = usize> {
        self.setup.own_hosts().into_iter().filter(|number| !self.off.contains_key(number))
    }

    fn writes_in(&self, keys: &str) -> Writes {
        let numbers = keys.lines().filter_map(|key| key.strip_prefix("write-")?.strip_suffix("-key")?.parse().ok());
        numbers.filter(|write| self.acknowledged.contains(write)).collect()
    }

    fn read_disk(&self, number: usize) -> Writes {
        let search = format!("cd {DATA}/member && head -c {USED_BYTES} snap/db wal/*.wal | {FIND_KEYS}");
        self.writes_in(&self.lab.try_exec(&host(number), &search).stdout)
    }

    fn list_leaders(&mut self) -> Vec<usize> {
        let mut leaders = Vec::from_iter(self.serving());
        leaders.retain(|number| {
            let status = self.etcdctl(*number, "endpoint status -w json").stdout;
            let status = &serde_json::from_str::<serde_json::Value>(&status).unwrap_or_default()[0]["Status"];
            status["leader"] == status["header"]["member_id"]
        });
        leaders
    }

    fn serving(&mut self) -> BTreeSet<usize> {
        self.settle();
        self.serving.clone().unwrap()
    }

    fn restore_script(setup: Setup, name: &str, token: &str) -> String {
        let members: Vec<String> = (1..=setup.members).map(|n| format!("etcd-{n}=http://etcd-{n}:2380")).collect();
        // The host may have another version than the cluster.
        let tool = "ETCDCTL_API=3 $(command -v etcdutl || echo etcdctl)";
        format!(
            "mv {DATA} {DATA}.bak-$(date +%s); {tool} snapshot restore /root/first.db --data-dir {DATA} --name {name} \
             --initial-cluster {} --initial-cluster-token {token} --initial-advertise-peer-urls http://{name}:2380 \
             && chown -R etcd: {DATA}",
            members.join(",")
        )
    }

    fn remove_member(&mut self, name: &str) {
        let Some(via) = self.serving().pop_first() else { return };
        let members = self.etcdctl(via, "member list").stdout;
        if let Some((id, _)) = members.lines().find(|line| line.contains(name)).and_then(|line| line.split_once(',')) {
            self.etcdctl(via, &format!("member remove {id}"));
        }
    }

    fn spawn(&self, account: usize, argv: &[&str]) -> Process {
        let output = NamedTempFile::new().unwrap();
        let file = || File::options().append(true).open(output.path()).unwrap();
        Process {
            child: self.accounts[account].etcdops_command(argv).stdout(file()).stderr(file()).spawn().unwrap(),
            output,
        }
    }
}

impl Testbed for RealHosts {
    type Paused = Process;

    fn apply(&mut self, number: usize, change: Change) {
        let lab = &self.lab;
        let name = &host(number);
        let run = |script: &str| drop(lab.try_exec(name, script));
        let setup = self.setup;
        let restore = |token: &str| drop(lab.exec(name, &Self::restore_script(setup, name, token)));

        match change {
            Change::Stop => run(STOP),
            Change::Start => run(START),
            Change::Crash => lab.crash_etcd(name),
            Change::Disable => run("systemctl disable etcd"),
            Change::PowerOff => {
                self.off.insert(number, self.read_disk(number));
                lab.kill(name);
            }
            Change::PowerOn => {
                self.off.remove(&number);
                lab.start(name);
                if !self.isolated.contains(&number) {
                    lab.heal(name);
                }
            }
            Change::Isolate => {
                self.isolated.insert(number);
                lab.cut(name, &["--port", "2380"]);
            }
            Change::Heal if self.isolated.remove(&number) && !self.off.contains_key(&number) => lab.heal(name),
            Change::Heal => return,
            Change::Wipe => run(&format!("rm -r {DATA}/member")),
            Change::DamageWal => run(&format!(
                "for wal in {DATA}/member/wal/*.wal; do printf %016d 0 | dd of=$wal bs=1 seek=200 conv=notrunc; done"
            )),
            Change::RollBack => run(&format!("rm -r {DATA}/member && cp -a {IMAGE}/member {DATA}")),
            Change::Restore => restore(&format!("lab-{}", lab.dir().file_name().unwrap().display())),
            Change::RestoreWithNewToken => restore("by-hand"),
            Change::ForceNewCluster => run(&format!(
                "[ -d {DATA}/member ] || exit; echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/default/etcd
                 systemctl reset-failed etcd; timeout 20 systemctl start etcd; sed -i '$d' /etc/default/etcd"
            )),
            Change::Break => run("echo ETCD_AUTH_TOKEN=broken >>/etc/default/etcd"),
            Change::FillDisk => lab.exhaust_disk(name),
            Change::Downgrade => lab.install_minor(name, setup.minor - 1),
            Change::Upgrade => lab.install_minor(name, setup.minor + 1),
            Change::SkewClock => lab.skew_clock(name),
            Change::RemoveMember => self.remove_member(name),
        }
        self.serving = None;
    }

    fn repair(&mut self, number: usize, repair: Repair) {
        self.lab.repair(&host(number), repair);
        // systemd may still be retrying.
        self.serving = None;
    }

    fn settle(&mut self) {
        let started = Instant::now();
        while self.serving.is_none() {
            let response = |number| {
                let runs = self.lab.try_exec(&host(number), "systemctl is-active etcd").stdout.starts_with("activ");
                runs.then(|| (number, self.etcdctl(number, "get health").code == Some(0)))
            };
            let responses: Vec<(usize, bool)> = std::thread::scope(|scope| {
                let probes: Vec<_> = self.powered().map(|number| scope.spawn(move || response(number))).collect();
                probes.into_iter().filter_map(|probes| probes.join().unwrap()).collect()
            });
            if responses.iter().all(|(_, serves)| *serves) || started.elapsed() > ELECTION {
                self.serving =
                    Some(responses.into_iter().filter_map(|(number, serves)| serves.then_some(number)).collect());
            }
        }
    }

    fn write(&mut self, count: usize) -> Writes {
        let mut written = Writes::new();
        for number in self.list_leaders().repeat(count) {
            self.attempted += 1;
            let put =
                self.etcdctl(number, &format!("--command-timeout 5s put write-{0}-key value-{0}", self.attempted));
            written.extend((put.code == Some(0)).then_some(self.attempted));
        }
        self.acknowledged.extend(&written);
        written
    }

    fn delete(&mut self, writes: &Writes) {
        for number in self.list_leaders() {
            for write in writes {
                self.etcdctl(number, &format!("--command-timeout 30s del write-{write}-key")).expect_success();
            }
        }
    }

    fn write_v2_key(&mut self) {
        let members = self.serving();
        for number in &members {
            self.apply(*number, Change::Stop);
            self.lab.exec(&host(*number), "echo ETCD_ENABLE_V2=true >>/etc/default/etcd");
            self.apply(*number, Change::Start);
        }

        let put = format!("curl -fsS -X PUT {V2_KEY} -d value=x");
        let writer = host(*members.first().unwrap());
        wait_until("the v2 key is written", || self.lab.try_exec(&writer, &put).code == Some(0));
    }

    fn has_v2_key(&mut self) -> bool {
        let get = format!("curl -fsS '{V2_KEY}?quorum=true'");
        self.serving().into_iter().any(|number| self.lab.try_exec(&host(number), &get).code == Some(0))
    }

    fn send_traffic(&mut self) {
        for number in self.list_leaders() {
            // An election interrupts a burst.
            wait_until("the traffic is sent", || {
                self.lab.send_traffic(&host(number), self.setup.past).code == Some(0)
                    || self.etcdctl(number, "get health").code != Some(0)
            });
        }
    }

    fn read_stores(&mut self) -> Vec<Store> {
        let leaders = self.list_leaders().into_iter();
        leaders.filter_map(|number| Store::parse(&self.etcdctl(number, "get --prefix '' -w json").stdout)).collect()
    }

    fn list_saved_writes(&mut self) -> Writes {
        let in_store = self.lab.bastion().command("sh", &["-c", &format!("{FIND_KEYS} -r store")]).output().unwrap();
        let mut keys = Finished::from(in_store).stdout;
        for number in self.powered() {
            let search =
                format!("head -c {USED_BYTES} {DATA}.*/member/snap/db {DATA}.*/member/wal/*.wal | {FIND_KEYS}");
            keys += &self.lab.try_exec(&host(number), &search).stdout;
        }
        self.writes_in(&keys)
    }

    fn mistype(&mut self, mistyped: Option<usize>) {
        self.mistyped = mistyped;
        self.write_inventory();
    }

    fn set_retention(&mut self) {
        self.has_retention = true;
        self.write_inventory();
    }

    fn truth(&mut self) -> Truth {
        let serving = self.serving();
        let read = |number| {
            let keys = serving.contains(&number).then(|| self.etcdctl(number, "get --prefix write- --keys-only"));
            (
                number,
                keys.filter(|keys| keys.code == Some(0))
                    .map_or_else(|| self.read_disk(number), |keys| self.writes_in(&keys.stdout)),
            )
        };
        let neighbor =
            format!("{LAYOUT}; systemctl show -p MainPID etcd; etcdctl get --prefix ''; etcdctl member list");
        Truth {
            disks: self.powered().map(read).chain(self.off.clone()).collect(),
            layout: self.powered().map(|number| self.lab.try_exec(&host(number), LAYOUT).stdout).collect(),
            neighbor: self.lab.try_exec(&host(self.setup.neighbor()), &neighbor).stdout,
            serving,
            ..Truth::default()
        }
    }

    fn run(&mut self, account: usize, argv: &[&str]) -> Outcome {
        self.finish(self.spawn(account, argv))
    }

    fn run_until(&mut self, account: usize, argv: &[&str], change: usize) -> Result<Process, Outcome> {
        let earlier = journal(&self.accounts[account]);
        let mut process = self.spawn(account, argv);
        let mut has_exited = false;
        wait_until("the command reaches the change", || {
            has_exited = process.child.try_wait().unwrap().is_some();
            let own = journal(&self.accounts[account]).filter(|path| Some(path) != earlier.as_ref());
            has_exited
                || own
                    .and_then(|path| fs::read_to_string(path).ok())
                    .is_some_and(|text| text.matches("\"call-started\"").count() >= change)
        });

        if has_exited {
            return Err(self.finish(process));
        }

        signal(&process.child, Signal::STOP);
        self.serving = None;
        Ok(process)
    }

    fn finish(&mut self, mut process: Process) -> Outcome {
        if process.child.try_wait().unwrap().is_none() {
            signal(&process.child, Signal::CONT);
        }
        // A step that cannot succeed waits for its own deadline, which may be hours away. An operator gives up earlier.
        let started = Instant::now();
        wait_until("the command exits", || {
            process.child.try_wait().unwrap().is_some() || started.elapsed() > Duration::from_mins(4)
        });
        self.serving = None;
        let code = process.child.try_wait().unwrap().and_then(|status| status.code());
        Outcome { code, output: fs::read_to_string(process.output.path()).unwrap() }
    }

    fn kill(&mut self, process: Process) {
        drop(process);
    }
}
