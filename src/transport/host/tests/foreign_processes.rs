//! Which process counts as etcd or kubelet. Each test has its own PID namespace, so it sees only the processes that it starts.

use super::links::runs_as_root;
use super::*;
use crate::base::quote::quote;
use crate::transport::process;

const CONTAINER: &str =
    concat!(include_str!("../../../host/service/container.sh"), include_str!("../../../host/service/wrapper.sh"));
const K3S: &str = include_str!("../../../host/service/k3s.sh");
const STATIC_POD: &str =
    concat!(include_str!("../../../host/service/kubelet.sh"), include_str!("../../../host/service/static_pod.sh"));

/// `./etcd` and `./kubelet` are copies of bash. `start NAME COMMAND...` runs a command, and sets `$started` to the new process named `NAME`.
const SETUP: &str = r#"
cp /bin/bash etcd
cp /bin/bash kubelet
chmod 755 . etcd kubelet
mkfifo -m 666 never
wait='read -r line <>never'
as_nobody='setpriv --reuid=65534 --regid=65534 --clear-groups'
start() {
  name=$1
  shift
  known=$(pids_named "$name")
  "$@" >/dev/null 2>&1 &
  until started=$(pids_named "$name" | grep -vxF "$known"); do sleep 0.05; done
}
"#;

/// Runs the script, and returns the lines of its output.
async fn lines_of(script: &str) -> Vec<String> {
    let world = World::new();
    let common = Fragment::Common.text();
    let script = format!("cd {} || exit\n{common}{SETUP}{script}", quote(&world.path("")));
    let argv = ["unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-c", &script];
    let ended = process::run(&argv, &[], TIMEOUT).await.unwrap();
    assert_eq!((ended.code, ended.stderr.as_str()), (Some(0), ""), "{}", ended.stdout);
    ended.stdout.lines().map(str::to_owned).collect()
}

#[tokio::test]
async fn only_the_binary_in_the_units_container_is_run() {
    if !runs_as_root().await {
        return;
    }
    let script = r#"
show() { echo /system.slice/etcdops-test.service; }
docker() { [ -n "$engine_pid" ] && echo "$engine_pid"; }
put() { case $1 in container_version) echo "ran ${2%%,*}" ;; esac; }
check() {
  state=active
  container_facts '/usr/bin/docker run --name etcd image' 0
  case $pid in '') echo "$1: none" ;; "$started") echo "$1: found" ;; *) echo "$1: wrong" ;; esac
}
start etcd unshare --user --pid --fork ./etcd -c "$wait"
runs_as=nobody
check 'user namespace'
start etcd unshare --pid --fork ./etcd -c "$wait"
check 'unnamed'
engine_pid=1
check 'another container'
engine_pid=$started
check 'named'
"#;
    let lines = lines_of(&format!("{CONTAINER}{script}")).await;
    assert_eq!(
        lines,
        ["user namespace: none", "unnamed: found", "another container: none", "ran GNU bash", "named: found"]
    );
}

#[tokio::test]
async fn a_binary_from_a_container_runs_without_privileges_or_network() {
    if !runs_as_root().await {
        return;
    }
    let script = r#"
mkdir inside
start etcd unshare --mount --pid --fork sh -c 'mount -t tmpfs -o mode=755 none inside && : >inside/mounted && exec ./etcd -c "$0"' "$wait"
export SECRET=1
run_confined "$started" sh -c 'id -u; id -G; echo "$$ ${SECRET:-unset}"; ls inside; grep NoNewPrivs /proc/self/status'
[ "$(run_confined "$started" readlink /proc/self/ns/net)" = "$(readlink /proc/self/ns/net)" ] || echo 'own network'
"#;
    let lines = lines_of(&format!("{CONTAINER}{script}")).await;
    assert_eq!(lines, ["65534", "65534", "1 unset", "mounted", "NoNewPrivs:\t1", "own network"]);
}

#[tokio::test]
async fn the_etcd_of_rke2_runs_as_long_as_its_process_does() {
    if !runs_as_root().await {
        return;
    }
    let script = r#"
distribution=rke2 etcd_settings=$PWD/config
systemctl() { [ "$service_runs" = yes ]; }
check() { if is_down; then echo "$1: down$(run_state)"; else echo "$1: $(run_state | sed "s/$started/PID/")"; fi; }
service_runs=yes
start etcd ./etcd -c "$wait" --config-file=/another/config
start etcd $as_nobody ./etcd -c "$wait" "--config-file=$etcd_settings"
check 'only other processes'
service_runs=no
start etcd ./etcd -c "$wait" "--config-file=$etcd_settings"
check 'service stopped'
"#;
    assert_eq!(
        lines_of(&format!("{K3S}{script}")).await,
        ["only other processes: down", "service stopped: active PID"]
    );
}

#[tokio::test]
async fn only_a_kubelet_of_root_names_the_manifest_directory() {
    if !runs_as_root().await {
        return;
    }
    let script = r#"
start kubelet $as_nobody ./kubelet -c "$wait" --pod-manifest-path=planted
find_manifests
echo "${kubelet:-none}"
start kubelet ./kubelet -c "$wait" --pod-manifest-path=real
find_manifests
echo "$manifests"
"#;
    assert_eq!(lines_of(&format!("root=state\n{STATIC_POD}{script}")).await, ["none", "real"]);
}

#[tokio::test]
async fn an_etcd_that_has_just_exited_does_not_run_outside_its_unit() {
    if !runs_as_root().await {
        return;
    }
    // The parent never collects the exit status. `sed` reads the control group.
    let script = r#"
sed() { echo /; }
put() { echo "$1"; }
fragment=etcd.service
start etcd sh -c './etcd -c "$0" & exec tail -f /dev/null' "$wait"
until pids_named tail | grep -q .; do sleep 0.05; done
outside_unit "$started"

kill -s KILL "$started"
until grep -q ') Z ' "/proc/$started/stat"; do sleep 0.05; done
echo exited
outside_unit "$started"
"#;
    assert_eq!(lines_of(&format!("{}{script}", Fragment::Inspection.text())).await, ["outside_unit", "exited"]);
}
