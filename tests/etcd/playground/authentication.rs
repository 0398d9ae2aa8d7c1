//! Backups go on while a cluster gets TLS and authentication.

use std::fs;
use std::path::Path;

use super::Play;
use crate::support::cli::{CliOutput, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, binary_dir};

const GUIDE: &str = include_str!("../../../docs/guide/certificates.md");
const DENIED: &str = "cannot take snapshots";

fn start_with_tls() -> Play {
    let play = Play::new();
    let etcd = binary_dir(DEFAULT_VERSION);
    let _ = play.run(&["playground", "up", "--members", "1", "--etcd", etcd.to_str().unwrap()]).code(0);
    let _ = play.line("certs enable --yes").code(0);
    play
}

/// The code blocks of the guide's section, for the playground.
fn read_guide(play: &Play) -> Vec<String> {
    let section = GUIDE.split("\n## ").find(|section| section.starts_with("Enable authentication")).unwrap();
    let adapt = |block: &str| {
        let block = block.strip_prefix("sh\n").unwrap();
        block
            .replace("~/.config/etcdops/pki/prod", "$XDG_CONFIG_HOME/etcdops/pki/playground")
            .replace("etcd-1:2379", &play.endpoint(1))
            .replace("user add root", "user add root:secret")
    };
    section.split("```").skip(1).step_by(2).map(adapt).collect()
}

fn run_script(play: &Play, script: &str) -> CliOutput {
    let binaries = [binary_dir(DEFAULT_VERSION), binary_path().parent().unwrap().to_owned()];
    let path = format!("PATH={}:{}:$PATH", binaries[0].display(), binaries[1].display());
    let mut shell = play.cli.command_at(Path::new("bash"));
    play.cli.capture(&shell.args(["-ec", &format!("{path}\n{script}")]).output().unwrap())
}

#[test]
fn plain_http_stays_open_until_the_inventory_has_https_and_the_guide_enables_authentication() {
    let play = start_with_tls();
    for flag in ["--require", "--client-certs"] {
        let _ = play.line(&format!("certs enable {flag} --yes")).code(3).stderr_contains(&["--write-inventory"]);
    }
    let _ = play.line("certs enable --require --write-inventory --plan").code(0);
    let inventory = || fs::read_to_string(play.dir().join("inventory.yaml")).unwrap();
    assert!(inventory().contains("http://"));
    let _ = play.line("backup --yes").code(0);

    let _ = play.line("certs enable --client-certs --write-inventory --yes").code(0);
    assert!(!inventory().contains("http://"));
    let _ = run_script(&play, &read_guide(&play).concat()).code(0);
    let _ = play.line("backups show -o json").code(0).stdout_contains(&["\"auth\": true"]);
    let _ = play.line("health -o nagios").code(0);
}

#[test]
fn a_forgotten_user_is_reported_and_the_hint_repairs_it() {
    let play = start_with_tls();
    let _ = play.line("certs enable --client-certs --write-inventory --yes").code(0);
    let guide = read_guide(&play);
    let without_user: Vec<&str> = guide[0].lines().filter(|line| !line.contains(" etcdops ")).collect();
    let monitor = "ctl user add monitor:secret\nctl auth enable";
    let _ = run_script(&play, &format!("{}\n{monitor}", without_user.join("\n"))).code(0);

    for command in ["health -o nagios", "health --no-ssh -o nagios"] {
        let _ = play.line(command).code(1).stdout_contains(&[DENIED]);
    }
    let as_monitor = run_script(&play, "ETCDOPS_PASSWORD=secret etcdops health --user monitor -o nagios");
    assert!(!as_monitor.stdout.contains(DENIED), "{as_monitor:?}");

    let mut repairs = Vec::new();
    for (command, code) in [("health", 0), ("config check", 2), ("backup --yes", 3)] {
        let ran = play.line(command).code(code);
        let screen = format!("{}{}", ran.stdout, ran.stderr).replace(" \\\n", " ");
        assert!(!screen.contains("--disable-auth"), "{screen}");
        let commands = screen.lines().filter(|line| line.trim_start().starts_with("etcdctl "));
        repairs.push(commands.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect::<Vec<_>>());
    }
    assert!(repairs.iter().all(|repair| repair.len() == 2 && *repair == repairs[0]), "{repairs:#?}");

    let repair = repairs[0].join("\n").replace("--user=root", "--user=root:secret").replace("$ROOT", "$HOME/..");
    let _ = run_script(&play, &repair).code(0);
    for command in ["health -o nagios", "config check", "backup --yes"] {
        let _ = play.line(command).code(0);
    }

    // The backup shows that a monitor with an inventory of its own may have a weaker user.
    let file = play.dir().join("inventory.yaml");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "    auth: {user: monitor}\n").unwrap();
    let as_monitor = run_script(&play, "ETCDOPS_PASSWORD=secret etcdops health -o nagios");
    assert!(as_monitor.stdout.starts_with("ETCD") && !as_monitor.stdout.contains(DENIED), "{as_monitor:?}");
}
