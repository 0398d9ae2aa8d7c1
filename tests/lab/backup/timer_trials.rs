//! `--install-timer` runs the job once through systemd, and `health` then monitors it.

use serde_json::Value;

use crate::lab::packaging::install::package;
use crate::support::lab::{Lab, Workstation};

const STATION: &str = "etcd-4";
const UNITS: &str = "ls /etc/systemd/system | grep -c ^etcdops- || true";

fn set_up(lab: &Lab) -> Workstation<'_> {
    let station = lab.workstation(STATION);
    let built = lab.bastion().home().join("etcdops.deb");
    package(&built);
    station.install(&built);

    station.run("root", "groupadd etcdops; install -d -m 2770 -g etcdops /var/backups/etcdops").expect_success();
    for account in ["root", "alice", "monitor"] {
        station.add_account(account);
        lab.exec(STATION, &format!("usermod -aG etcdops {account}"));
    }

    let inventory = "clusters:
  prod:
    endpoints: [http://etcd-1:2379, http://etcd-2:2379, http://etcd-3:2379]
    backups: {store: /var/backups/etcdops, group: etcdops}";
    lab.exec(STATION, &format!("mkdir -p /etc/etcdops; echo '{inventory}' >/etc/etcdops/etcdops.yaml"));
    station
}

fn list_jobs(station: &Workstation<'_>) -> Vec<Value> {
    let health: Value = serde_json::from_str(&station.run("monitor", "etcdops health -o json").stdout).unwrap();
    health["jobs"].as_array().unwrap().clone()
}

#[test]
fn a_timer_is_installed_only_if_its_job_works_without_the_operator() {
    let lab = Lab::up(&["--spare", "1", "--settled"]);
    let station = set_up(&lab);

    refuse_the_sessions_of_the_operator(&lab, &station);
    keep_the_earlier_timer_after_a_failed_trial(&lab, &station);
    require_lingering(&lab, &station);
    follow_the_times_of_a_packaged_timer(&station);
    follow_the_hints(&station);
    give_up_on_a_job_that_hangs(&station);
}

fn refuse_the_sessions_of_the_operator(lab: &Lab, station: &Workstation<'_>) {
    let with_masters = r"printf 'ControlMaster auto\nControlPath ~/.ssh/master-%%h\nControlPersist 5m\n' >>.ssh/config
        for host in etcd-1 etcd-2 etcd-3; do ssh $host true </dev/null >/dev/null 2>&1; done";
    let with_agent = "ssh-agent -a ~/.ssh/agent >/dev/null; SSH_AUTH_SOCK=~/.ssh/agent ssh-add ~/.ssh/away
        echo 'IdentityAgent ~/.ssh/agent' >>.ssh/config
        for host in etcd-1 etcd-2 etcd-3; do ssh -O exit $host; done";

    for script in [&format!("{with_masters}; mv .ssh/id .ssh/away"), with_agent] {
        station.run("root", script).expect_success();
        station.run("root", "etcdops converge --repair --yes").expect_success();

        for command in ["converge --repair", "defrag"] {
            let refused = station.run("root", &format!("etcdops {command} --install-timer 1h --yes"));
            refused.assert_output(3, &["cannot install the timer"]);
            assert_eq!(lab.exec(STATION, UNITS), "0\n");
        }
    }
    assert!(list_jobs(station).is_empty());
    station.add_account("root");
}

fn keep_the_earlier_timer_after_a_failed_trial(lab: &Lab, station: &Workstation<'_>) {
    station.run("root", "PATH=/opt/hooks:$PATH etcdops defrag --install-timer 1d --yes").expect_success();
    let unit = station.run("root", "systemctl cat etcdops-defrag-prod.service").expect_success();
    assert!(unit.contains("PATH=/opt/hooks:"), "{unit}");
    assert_eq!(lab.exec("etcd-1", "ls /var/lib/etcdops/*/summary 2>/dev/null | wc -l"), "0\n");
    let jobs = list_jobs(station);
    assert!(jobs.len() == 1 && jobs[0]["task"] == "defrag" && jobs[0]["interval_seconds"] == 86_400, "{jobs:#?}");

    let broken = "mv .ssh/id .ssh/away; etcdops defrag --install-timer 7d --yes";
    station.run("root", broken).assert_output(3, &["The job cannot log in to etcd-"]);
    assert_eq!(station.run("root", "systemctl cat etcdops-defrag-prod.service").expect_success(), unit);
    assert_eq!(list_jobs(station), jobs);
    station.run("root", "systemctl is-active etcdops-defrag-prod.timer").expect_success();

    station.run("root", "mv .ssh/away .ssh/id; etcdops defrag --remove-timer --yes").expect_success();
    assert!(list_jobs(station).is_empty());
}

fn require_lingering(lab: &Lab, station: &Workstation<'_>) {
    // Without polkit, only root can enable lingering.
    lab.exec(STATION, "systemctl unmask systemd-logind && systemctl start systemd-logind");
    let install = "XDG_RUNTIME_DIR=/run/user/$UID etcdops backup --install-timer 1h --yes";
    station.run("alice", install).assert_output(3, &["when you log out", "sudo loginctl enable-linger alice"]);

    // The lab has no pam_systemd, which would set this variable.
    let enable = r"mkdir -p /run/systemd/system/user@.service.d
        printf '[Service]\nEnvironment=XDG_RUNTIME_DIR=/run/user/%%i\n' >/run/systemd/system/user@.service.d/lab.conf
        systemctl daemon-reload; loginctl enable-linger alice; systemctl start user@$(id -u alice)";
    lab.exec(STATION, enable);
    station.run("alice", install).expect_success();

    let jobs = list_jobs(station);
    assert!(jobs[0]["owner"] == "alice@etcd-4" && jobs[0]["last_success"].is_string(), "{jobs:#?}");
    station.run("monitor", "etcdops health -o nagios && etcdops backups verify").expect_success();
    station.run("alice", &install.replace("--install-timer 1h", "--remove-timer")).expect_success();
}

fn follow_the_times_of_a_packaged_timer(station: &Workstation<'_>) {
    for (times, seconds) in
        [("", 6 * 3600), (r"OnCalendar=\nOnCalendar=daily", 86_400), (r"OnCalendar=\nOnUnitActiveSec=90min", 5400)]
    {
        let script = format!(
            r"mkdir -p /etc/systemd/system/etcdops-backup@prod.timer.d
            printf '[Timer]\n{times}\n' >/etc/systemd/system/etcdops-backup@prod.timer.d/times.conf
            systemctl daemon-reload; systemctl start etcdops-backup@prod.service"
        );
        station.run("root", &script).expect_success();

        let jobs = list_jobs(station);
        assert!(jobs.len() == 1 && jobs[0]["interval_seconds"] == seconds, "{jobs:#?}");
    }
}

/// The commands in the hint of the only problem.
#[track_caller]
fn read_hint(station: &Workstation<'_>, code: &str) -> Vec<String> {
    let health: Value = serde_json::from_str(&station.run("monitor", "etcdops health -o json").stdout).unwrap();
    let [problem] = health["problems"].as_array().unwrap().as_slice() else { panic!("{health:#}") };
    assert_eq!(problem["code"], code);

    let lines = problem["hint"].as_str().unwrap().lines();
    lines.map(|line| line.split_once(": ").unwrap().1.to_owned()).collect()
}

fn follow_the_hints(station: &Workstation<'_>) {
    let assert_quiet = || station.run("monitor", "etcdops health -o nagios").expect_success();
    let age_record = r#"sed -i 's/"last_end": "[0-9]*/"last_end": "2020/' /var/backups/etcdops/prod/.job-*"#;

    station.run("root", age_record).expect_success();
    station.run("root", &read_hint(station, "job-missed")[0]).expect_success();
    station.run("root", "systemctl is-active etcdops-backup@prod.timer").expect_success();
    assert_quiet();

    let fail = r"dir=/run/systemd/system/etcdops-backup@prod.service.d; mkdir $dir
        printf '[Service]\nPrivateNetwork=yes\n' >$dir/cut.conf; systemctl daemon-reload
        ! systemctl start etcdops-backup@prod.service
        rm -r $dir; systemctl daemon-reload; journalctl --sync";
    station.run("root", fail).expect_success();
    let hint = read_hint(station, "job-failed");
    assert!(station.run("root", &hint[0]).expect_success().contains("no member is healthy enough"));
    station.run("root", &hint[1]).expect_success();
    assert_quiet();

    station.run("root", &format!("systemctl disable --now etcdops-backup@prod.timer; {age_record}")).expect_success();
    station.run("root", &read_hint(station, "job-missed")[1]).expect_success();
    assert_quiet();
}

fn give_up_on_a_job_that_hangs(station: &Workstation<'_>) {
    let hang = r"etcdops defrag --install-timer 1d --yes
        dir=/run/systemd/system/etcdops-defrag-prod.service.d; mkdir $dir
        printf '[Service]\nExecStartPre=sleep infinity\n' >$dir/hang.conf; systemctl daemon-reload
        systemctl start --no-block etcdops-defrag-prod.service";
    station.run("root", hang).expect_success();

    let remove = "etcdops defrag --remove-timer --yes";
    let stop = "systemctl stop etcdops-defrag-prod.service";
    station.run("root", remove).assert_output(3, &["is still running", stop]);
    station.run("root", "systemctl is-active etcdops-defrag-prod.timer").expect_success();

    station.run("root", &format!("{stop}; {remove}")).expect_success();
    assert!(list_jobs(station).is_empty());
}
