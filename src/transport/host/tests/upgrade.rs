//! The shell functions of an upgrade that need root.

use super::*;
use crate::op::host::script::FILE;
use crate::op::host::{check_flags, upgrade};
use crate::transport::host::script::COMMON;
use crate::transport::process;

/// The output of a script that root runs in a new directory, which only root can enter.
async fn as_root(steps: &str) -> String {
    let begin = "directory=$(mktemp -d) && cd \"$directory\" || exit 1; at_end 'rm -rf \"$directory\"'";
    let script = [COMMON, FILE, check_flags::FUNCTIONS, upgrade::FUNCTIONS, begin, steps].join("\n");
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
