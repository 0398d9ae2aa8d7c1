//! The shell functions of an upgrade that need root.

use super::*;
use crate::op::host::script::Fragment::{
    CheckFlags, Common, Files, FlagProbe, Runnable, Upgrade, UpgradeSettings, WriteFile,
};
use crate::transport::process;

/// The output of a script that root runs in a new directory, which only root can enter.
async fn as_root(steps: &str) -> String {
    let begin = "directory=$(mktemp -d) && cd \"$directory\" || exit 1; at_end 'rm -rf \"$directory\"'";
    let functions = [Common, Files, Runnable, FlagProbe, CheckFlags, WriteFile, UpgradeSettings, Upgrade];
    let script = format!("{}{begin}\n{steps}", join_fragments(&functions));
    let argv = ["sudo", "-n", "sh", "-c", &script];
    let argv = if rustix::process::geteuid().is_root() { &argv[2..] } else { &argv };
    let ended = process::run(argv, &[], Duration::from_secs(60)).await.unwrap();
    assert_eq!(ended.code, Some(0), "{}{}", ended.stdout, ended.stderr);
    ended.stdout
}

/// systemd may not execute a file with the label of the directory that it was uploaded to.
#[tokio::test]
async fn a_new_binary_gets_the_selinux_label_of_the_one_that_it_replaces() {
    let steps = "echo newer >sent && chcon system_u:object_r:var_lib_t:s0 sent &&
        echo older >etcd && chcon system_u:object_r:bin_t:s0 etcd &&
        exchange \"$PWD/sent\" \"$PWD/etcd\" && stat -c %C etcd && cat etcd";
    assert_eq!(as_root(steps).await, "system_u:object_r:bin_t:s0\nnewer\n");
}

#[tokio::test]
async fn an_uploaded_binary_is_tried_without_privileges() {
    let steps = "printf '#!/bin/sh\\necho \"etcd Version: $(id -u) $(id -G)\"\\n' >sent && chmod 755 sent &&
        probe_flags '' run_unprivileged \"$PWD/sent\"";
    assert_eq!(as_root(steps).await, "etcd Version: 65534 65534\n");
}

#[tokio::test]
async fn a_rollback_deletes_only_the_binaries_that_the_upgrade_added() {
    let steps = "mkdir bin old sent && echo older | tee bin/etcd >old/etcd &&
        echo newer | tee sent/etcdctl-3.6 sent/etcdutl-3.6 >bin/etcdutl && echo foreign >bin/etcdctl || exit 1
        place_of() { echo \"$PWD/bin/$1\"; }
        way=programs what=$PWD/sent old=$PWD/old version=3.6
        put_programs_back; ls bin";
    assert_eq!(as_root(steps).await, "etcd\netcdctl\n");
}

/// The second edit is that of a repeated attempt.
#[tokio::test]
async fn a_rollback_restores_the_settings_from_before_the_first_attempt() {
    let steps = r#"reload() { :; }
        old=$PWD/kept input=$PWD/input
        edit() { printf '%s :%s %s\n' "$1" "$(echo "$2" | base64)" "$PWD/$3"; }
        echo first >settings && chmod 640 settings
        { edit "$(digest settings)" second settings; edit - added 'drop in'; } >"$input"
        write_settings && cat settings 'drop in'
        edit "$(digest settings)" third settings >"$input"
        write_settings && cat settings
        restore_settings && cat settings && stat -c %a settings && test ! -e 'drop in'"#;
    assert_eq!(as_root(steps).await, "second\nadded\nthird\nfirst\n640\n");
}

#[tokio::test]
async fn the_binary_of_a_package_is_checked_before_it_is_installed() {
    let steps = r#"mkdir -p kept tree/DEBIAN tree/usr/bin
        printf '#!/bin/sh\n[ "$2" != --gone= ] || exit 2\necho etcd Version: 3.6.1\n' >tree/usr/bin/etcd
        printf 'Package: etcd\nVersion: 3.6.1\nArchitecture: all\nMaintainer: none\nDescription: etcd\n' >tree/DEBIAN/control
        dpkg-deb -Znone -b tree etcd.deb >/dev/null
        mkdir bin && printf '#!/bin/sh\n[ "$*" = "download etcd=3.6.1" ] && cp %s/etcd.deb .\n' "$PWD" >bin/apt-get && chmod 755 bin/apt-get
        packages() { printf 'etcd=3.6.1 etcd-client=3.6.1 '; }
        failed_install() { echo "$1"; }
        PATH=$PWD/bin:$PATH old=$PWD/kept way=package what=etcd version=3.6.1 binary=/usr/bin/etcd flags=$(printf -- '--name\n--gone')
        check_before_install && ls kept"#;
    assert_eq!(as_root(steps).await, "etcd 3.6.1 does not support these settings: --gone. Remove or replace them\n");
}
