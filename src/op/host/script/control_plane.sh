# The static pods of the API server, the controller manager and the scheduler. While they are stopped, their manifests are in $held.
plane_binaries='kube-apiserver kube-controller-manager kube-scheduler'
# Exists while the pods are held. Its lines are the run, $manifests and $held.
plane_state=$root/control-plane
# Names the run that has started the pods. A reboot removes it.
plane_started=/run/etcdops/control-plane.started
plane_watch=etcdops-control-plane-watch.service
plane_unit=/etc/systemd/system/etcdops-control-plane.service
plane_wish=/etc/systemd/system/multi-user.target.wants/etcdops-control-plane.service
find_control_plane() {
  find_kubelet
  held=$aside/control-plane
}
# Prints the manifests of the control plane that kubelet reads. A pod that also runs etcd is started and stopped with etcd.
plane_manifests() {
  manifests_of 'kube-apiserver|kube-controller-manager|kube-scheduler' "$manifests"/* | while IFS= read -r file; do
    manifests_of etcd "$file" >/dev/null || printf '%s\n' "$file"
  done
}
plane_pids() {
  for plane_pid in $(pids_named 'kube-\(apiserver\|controller\|scheduler\)'); do
    ! in_static_pod "$plane_pid" || echo "$plane_pid"
  done
}
# Prints the binaries that have a manifest but no process.
plane_missing() {
  for binary in $plane_binaries; do
    ! manifests_of "$binary" "$manifests"/* >/dev/null || pod_runs "$binary" || echo "$binary"
  done
}
plane_is_down() { [ -z "$(plane_pids)" ]; }
plane_is_up() { [ -z "$(plane_missing)" ]; }
plane_is_held() { [ -e "$plane_state" ] || [ -d "$held" ]; }
signal_plane() { plane_pids | while read -r target; do kill -s "$1" "$target" 2>/dev/null; done; }
# kubelet stops no pod before it has reached an API server, and an API server without etcd ignores SIGTERM for a long time. These
# processes have no state to save.
end_plane() {
  signal_plane TERM
  within 1 plane_is_down && return 0
  within 10 kill_plane
}
# This is repeated, because a container that kubelet was creating starts later.
kill_plane() {
  ! plane_is_down || return 0
  signal_plane KILL
  plane_is_down
}
# Moves the manifests back. A manifest that was written again in the meantime is newer, and stays.
return_manifests() {
  for file in "$held"/*; do
    [ -e "$file" ] || [ -L "$file" ] || continue
    target=$manifests/${file##*/}
    [ ! -e "$target" ] || target=${held%/*}/.${file##*/}.before
    mv -f -T -- "$file" "$target" || return 1
  done
  rmdir -- "$held" 2>/dev/null
  sync -- "$manifests"
  rm -f -- "$plane_wish" "$plane_unit" "$plane_state" "$plane_state.sh"
}
# Whether the run has written anything on this host within $1 minutes, or one of its changes is still running.
run_is_alive() {
  [ -n "$(find "$root/$run" -maxdepth 2 -mmin "-$1" 2>/dev/null)" ] && return 0
  [ -e "$root/$run/lock" ] && ! flock -n "$root/$run/lock" true
}
# The host runs this without etcdops: with `boot` before kubelet starts, and with a number of minutes as a watchdog.
return_unattended() {
  { IFS= read -r run && IFS= read -r manifests && IFS= read -r held; } <"$plane_state" || return 1
  [ "$1" = boot ] || while run_is_alive "$1"; do sleep 5; done
  return_manifests || return 1
  [ "$1" = boot ] || restart_kubelet
}
