//! The files that `make dist` builds. `make test-dist` runs these tests on an x86_64 machine.

use std::path::{Path, PathBuf};

use crate::support::cache;
use crate::support::lab::{Finished, Lab, Workstation};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const STATION: &str = "etcd-4";

/// `hosts:` lines of nsswitch.conf, each with a module that a failed lookup loads.
const HOSTS_LINES: [(&str, Option<&str>); 4] = [
    ("files dns", None),
    ("files myhostname resolve [!UNAVAIL=return] dns", Some("resolve")),
    ("files mdns4_minimal [NOTFOUND=return] dns", Some("mdns4_minimal")),
    ("files dns myhostname", Some("myhostname")),
];

fn find_released(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/dist").join(name);
    assert!(path.exists(), "{} is missing: run `make test-dist`", path.display());
    path
}

fn check_package(debian: &str) {
    let lab = Lab::up(&["--debian", debian, "--spare", "1", "--tls", "--client-cert-auth", "--settled"]);
    let station = lab.workstation(STATION);
    station.install(&find_released(&format!("etcdops_{VERSION}_amd64.deb")));
    for module in cache().join(format!("extras/nss-{debian}")).read_dir().unwrap().map(Result::unwrap) {
        lab.put(&module.path(), STATION, &format!("/usr/lib/x86_64-linux-gnu/{}", module.file_name().display()), "644");
    }
    station.add_account("root");
    station.run("root", "etcdops init etcd-1 --yes --cluster prod").expect_success();
    for (line, module) in HOSTS_LINES {
        lab.exec(STATION, &format!("sed -i 's/^hosts:.*/hosts: {line}/' /etc/nsswitch.conf"));
        // The lab's own names are in /etc/hosts, so only another name reaches the modules.
        let unknown = station
            .run("root", "LD_DEBUG=libs etcdops health --endpoints http://unknown.invalid:2379 -o json 2>loaded");
        assert!(unknown.stdout.contains("name-not-resolved"), "{line}: {unknown:#?}");
        if let Some(module) = module {
            lab.exec(STATION, &format!("grep 'calling init: .*libnss_{module}' /root/loaded"));
        }
        lab.etcdctl(&["put", "key", line]);
        station.run("root", "etcdops health --timeout 30s; etcdops backup --yes").expect_success();
        lab.etcdctl(&["put", "key", "later"]);
        station.run("root", "etcdops recover --from-backup --yes").expect_success();
        assert_eq!(lab.etcdctl(&["get", "key", "--print-value-only"]).trim(), line);
    }
    check_timer_with_a_directory_group(&lab, &station);
}

/// Like one from LDAP, this group is known only to a name service module.
fn check_timer_with_a_directory_group(lab: &Lab, station: &Workstation<'_>) {
    let prepare = "mkdir /var/lib/extrausers; echo directory:x:4711: >/var/lib/extrausers/group
        sed -i 's/^group:.*/group: files extrausers/' /etc/nsswitch.conf
        echo '    backups: {store: /var/backups/etcdops, group: directory}' >>.config/etcdops/etcdops.yaml
        systemctl enable --now etcdops-backup@prod.timer";
    station.run("root", prepare).expect_success();
    lab.etcdctl(&["put", "key", "saved by the timer"]);
    station.fire_backup_timer("prod");
    assert!(station.run("root", "etcdops backups get key").expect_success().contains("saved by the timer"));
    assert_eq!(lab.exec(STATION, "stat -c %g /var/backups/etcdops/prod"), "4711\n");
}

#[test]
fn the_package_works_on_debian_11() {
    check_package("11");
}

#[test]
fn the_package_works_on_debian_13() {
    check_package("13");
}

/// etcdops makes the reader executable with chmod. This one puts a script in its place, which runs it under `$EMULATOR` and keeps
/// its output. binfmt_misc would change the whole machine.
const CHMOD: &str = r#"#!/bin/sh
case $2 in */etcdops-reader.*)
  cp "$2" "$2.real" && /usr/bin/chmod 700 "$2.real"
  printf '#!/bin/sh\n$EMULATOR "$0.real" "$@" | tee -a /run/reader.log\n' >"$2"
esac
exec /usr/bin/chmod "$@""#;

#[test]
fn each_binary_recovers_hosts_of_both_architectures() {
    for (machine, runner) in
        [("x86_64", &[][..]), ("aarch64", &["qemu-aarch64-static", "-L", "/usr/aarch64-linux-gnu"])]
    {
        let lab = Lab::up(&["--tls", "--client-cert-auth", "--settled"]);
        let binary = find_released(&format!("etcdops-{VERSION}-{machine}-linux"));
        let run = |arguments: &[&str]| {
            let words = [&["300"], runner, &[binary.to_str().unwrap(), "--timeout", "30s"], arguments].concat();
            Finished::from(lab.bastion().command("timeout", &words).output().unwrap()).expect_success()
        };
        lab.put(Path::new("/usr/bin/qemu-aarch64-static"), "etcd-1", "/usr/bin/qemu", "755");
        lab.shadow_tool("etcd-1", "uname", "#!/bin/sh\n/usr/bin/uname \"$@\" | sed s/x86_64/aarch64/");
        lab.shadow_tool("etcd-1", "chmod", &CHMOD.replace("$EMULATOR", "qemu"));
        lab.shadow_tool("etcd-2", "chmod", &CHMOD.replace("$EMULATOR", ""));
        lab.etcdctl(&["put", "key", "saved"]);
        run(&["health"]);
        run(&["backup", "--yes"]);
        lab.etcdctl(&["put", "key", "later"]);
        for host in ["etcd-1", "etcd-2", "etcd-3"] {
            lab.exec(host, "systemctl stop etcd");
        }
        assert!(!run(&["recover", "--plan"]).contains("unverified"));
        for host in ["etcd-1", "etcd-2"] {
            let verdict = lab.exec(host, "cat /run/reader.log");
            assert!(verdict.contains(r#""whole":true"#), "{machine} on {host}: {verdict}");
        }
        run(&["recover", "--from-backup", "--yes"]);
        assert_eq!(lab.etcdctl(&["get", "key", "--print-value-only"]), "saved\n");
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
fn the_binaries_need_glibc_2_17() {
    for machine in ["x86_64", "aarch64"] {
        let binary = find_released(&format!("etcdops-{VERSION}-{machine}-linux"));
        let listed = Finished::from(std::process::Command::new("readelf").arg("-V").arg(binary).output().unwrap())
            .expect_success();
        let minor = |rest: &str| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u32>().ok();
        assert_eq!(listed.split("GLIBC_2.").filter_map(minor).max(), Some(17), "{machine}");
    }
}
