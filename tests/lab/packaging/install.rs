//! The Debian package is reproducible and installs on a bare Debian 12. `cargo install --git` works.

use std::path::Path;
use std::process::Command;

use crate::support::cli::binary_path;
use crate::support::lab::Lab;

#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
pub fn package(goal: &Path) {
    let output = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/deb"))
        .arg(binary_path())
        .arg("amd64")
        .arg(goal)
        // Compressing takes a minute, and is dpkg's own matter.
        .envs([("DEB_COMPRESSION", "none"), ("SOURCE_DATE_EPOCH", "1700000000")])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn the_package_installs_on_a_bare_host() {
    let dir = tempfile::tempdir().unwrap();
    let [one, other] = ["one.deb", "other.deb"].map(|name| dir.path().join(name));
    package(&one);
    package(&other);
    let digest = |path: &Path| etcdops::base::hash::sha256_reader(std::fs::File::open(path).unwrap()).unwrap();
    assert_eq!(digest(&one), digest(&other), "the same program gives the same package");

    let lab = Lab::up(&["--members", "1", "--no-start"]);
    lab.put(&one, "etcd-1", "/root/etcdops.deb", "644");
    let _ = lab.exec("etcd-1", "dpkg -i /root/etcdops.deb");
    let version = format!("etcdops {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(lab.exec("etcd-1", "etcdops --version"), version);
    let files = lab.exec("etcd-1", "dpkg -L etcdops");
    for file in [
        "/usr/share/man/man1/etcdops-health.1.gz",
        "/usr/share/bash-completion/completions/etcdops",
        "/usr/share/zsh/vendor-completions/_etcdops",
        "/usr/share/fish/vendor_completions.d/etcdops.fish",
        "/usr/share/doc/etcdops/docs/guide/recovery.md",
        "/usr/share/doc/etcdops/examples/patch-hosts.yaml",
    ] {
        assert!(files.lines().any(|line| line == file), "{file} is not in\n{files}");
    }
    the_timer_finds_its_cluster(&lab);
    let _ = lab.exec("etcd-1", "dpkg --purge etcdops");
    assert_ne!(lab.try_exec("etcd-1", "ls /usr/bin/etcdops /usr/share/doc/etcdops").code, Some(0));
}

/// Each cluster has its own port, where nothing listens. The error of the backup shows which cluster was selected.
fn the_timer_finds_its_cluster(lab: &Lab) {
    let clusters = [("tools-k8s", "tools-k8s", 11), ("a-b", r"a\x2db", 12), ("eu+us", r"eu\x2bus", 13)];
    let entries = clusters.map(|(name, _, port)| format!("  {name}: {{endpoints: [\"http://127.0.0.1:{port}\"]}}\n"));
    let inventory = format!("clusters:\n{}", entries.concat());
    lab.exec("etcd-1", &format!("mkdir -p /etc/etcdops && printf %s '{inventory}' >/etc/etcdops/etcdops.yaml"));
    for (_, instance, port) in clusters {
        let [timer, service] = ["timer", "service"].map(|kind| format!("'etcdops-backup@{instance}.{kind}'"));
        assert_eq!(lab.exec("etcd-1", &format!("systemd-analyze verify --man=no {timer} {service} 2>&1")), "");
        let enable = format!("systemctl enable --quiet --now {timer} && systemctl is-active {timer}");
        assert_eq!(lab.exec("etcd-1", &enable), "active\n");
        let ended = lab
            .try_exec("etcd-1", &format!("systemctl start {service}; journalctl --sync; journalctl -o cat -t etcdops"));
        assert!(ended.stdout.contains(&format!("127.0.0.1:{port}")), "{instance}: {ended:#?}");
        lab.exec("etcd-1", &format!("systemctl disable --now {timer}"));
    }
    assert_eq!(
        lab.exec("etcd-1", "systemd-analyze verify --man=no etcdops-backup.timer etcdops-backup.service 2>&1"),
        ""
    );
    let start = "! systemctl start etcdops-backup.service && journalctl --sync && journalctl -o cat -t etcdops";
    lab.try_exec("etcd-1", start).assert_output(0, &["3 of 3 clusters: a-b, eu+us, tools-k8s"]);
}

/// `cargo install --git` looks at every package outside hidden folders, and refuses to choose between two with programs.
#[test]
#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
fn cargo_finds_one_package_in_the_repository() {
    let listed =
        Command::new("git").args(["ls-files", "*Cargo.toml"]).current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    let observed: Vec<&str> = listed.lines().filter(|path| !path.contains("/.")).collect();
    assert_eq!(observed, ["Cargo.toml"]);
}

/// As `docs/guide/setup.md` describes it, from this checkout's last commit. It is compiled once more: minutes.
#[test]
#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
fn cargo_installs_from_git() {
    let (root, top) = (tempfile::tempdir().unwrap(), env!("CARGO_MANIFEST_DIR"));
    // A copy reuses the compiled dependencies. Building in the original would replace the binary that other tests are running.
    let target = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let copy = target.path().join("debug");
    std::fs::create_dir(&copy).unwrap();
    let compiled = [".fingerprint", "build", "deps"].map(|name| binary_path().with_file_name(name));
    assert!(Command::new("cp").arg("-a").args(compiled).arg(copy).status().unwrap().success());
    let output = Command::new(env!("CARGO"))
        .args(["install", "--locked", "--profile", "test", "--git", &format!("file://{top}"), "--root"])
        .arg(root.path())
        .arg("--target-dir")
        .arg(target.path())
        .env_remove("RUSTC_WORKSPACE_WRAPPER")
        .env("CARGO_INCREMENTAL", "0")
        .current_dir(root.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let output = Command::new(root.path().join("bin/etcdops")).arg("--version").output().unwrap();
    assert_eq!(output.stdout, format!("etcdops {}\n", env!("CARGO_PKG_VERSION")).as_bytes());
}
