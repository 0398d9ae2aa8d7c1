# etcd in a static pod. Kubelet runs every file in $manifests whose name does not begin with a dot.
fence=$root/$cluster.fenced
# An operator whose inventory has another name for this cluster may have set it. The drop-in of a unit names the fence of that unit.
for f in "$root"/*.fenced; do
  [ ! -e "$f" ] || grep -qsxF "AssertPathExists=!$f" /etc/systemd/system/*.service.d/zz-etcdops-fence.conf || fence=$f
done
fenced() { [ -e "$fence" ]; }
# Kubelet removes a pod's logs with the pod. This file keeps the log from before the manifest was moved.
last_log=$root/$cluster.pod-log
# With temporary settings, the manifest is moved away and kubelet gets a link to this changed copy. The copy is in memory, so that no boot starts
# etcd with such settings.
changed=$ours/manifest
at_boot=$root/manifest-at-boot
boot_unit=/etc/systemd/system/etcdops-manifest.service
boot_wish=/etc/systemd/system/kubelet.service.wants/etcdops-manifest.service
defines='^[[:space:]]*-[[:space:]]+["'\'']?(/[^"'\'' ]*/)?etcd["'\'']?([[:space:]]+#.*)?[[:space:]]*$|command"?:[[:space:]]*\[[[:space:]]*["'\'']?(/[^"'\'', ]*/)?etcd["'\'', ]|^[[:space:]]*"(/[^"]*/)?etcd",?[[:space:]]*$'
# Finds the manifests with etcd. $in: those in kubelet's folder, $out: those that were moved away.
find_manifests() {
  find_kubelet
  in=$(grep -slE "$defines" -- "$manifests"/*)
  out=$(grep -slE "$defines" -- "$aside"/*)
  link= next=
  for f in "$manifests"/*; do [ ! -L "$f" ] || [ "$(readlink -- "$f")" != "$changed" ] || link=$f; done
  # The last override includes the settings of those before it.
  for f in "$ours"/*.yaml; do [ ! -e "$f" ] || next=$f; done
  find_own_manifest
  f=$own_manifest
  # Settings that were changed while etcd ran. They are ignored if the manifest was written again since.
  later=$aside/.${f##*/}.later
  [ -n "$f" ] && [ "$later" -nt "$f" ] || later=
  data_of_pod=$(candidates DATA_DIR data-dir <"${f:-/dev/null}")
  data_of_pod=${data_of_pod%%"
"*}
  pod=$(awk '/^metadata:/ { on = 1; next } /^[^ #]/ { on = 0 } on && $1 == "name:" { gsub(/["'\'']/, "", $2); print $2; exit }' "${f:-/dev/null}")
}
# Whether etcd runs in a static pod here: there is a manifest, or at least a kubelet and no unit of etcd.
has_pod() { [ -n "$in$out" ] || { [ -n "$kubelet" ] && [ "$(systemctl show "$unit.service" -p LoadState --value 2>/dev/null)" = not-found ]; }; }
# Sets $own_manifest to the path of the administrator's manifest, not that of a changed copy.
find_own_manifest() {
  if [ -n "$link" ]; then own_manifest=$out; else own_manifest=${in:-$out}; fi
  own_manifest=${own_manifest%%"
"*}
}
# Finds the process of that pod. Other pods may run an etcd of their own.
find_etcd() {
  pid=
  for p in $(grep -slx etcd /proc/[0-9]*/comm); do
    p=${p%/comm}
    grep -sq kubepods "$p/cgroup" || continue
    [ -z "$data_of_pod" ] || tr '\0' '\n' <"$p/cmdline" 2>/dev/null | grep -qxF -e "--data-dir=$data_of_pod" -e "$data_of_pod" || continue
    pid=${p#/proc/}
    return
  done
}
manifest() {
  find_manifests
  case $in in *'
'*) fail refused "kubelet runs every file in $manifests, and more than one has etcd: $(printf '%s' "$in" | paste -s -d' '); move all but one out of that folder" ;; esac
  [ -n "$in$out" ] || fail missing "no manifest in $manifests runs etcd"
  [ -n "$kubelet" ] || fail refused "kubelet does not run, and nothing else starts and stops etcd here: systemctl start kubelet"
}
pod_logs() { for f in "$pod_logs_dir"/*_"${pod:-etcd}"-*/*/*.log; do [ ! -f "$f" ] || sed -E 's/^([^ ]+) std(out|err) [FP] /\1 /' "$f"; done; }
keep_log() {
  private_dir "$root"
  (umask 077; pod_logs | tail -c 16777216 >"$last_log.new"; [ ! -s "$last_log.new" ] || mv -f "$last_log.new" "$last_log"; rm -f "$last_log.new") 2>/dev/null
  return 0
}
take_changes() {
  [ -n "$later" ] && [ -n "$out" ] || return 0
  copy_attributes "$out" "$later"
  try mv -f -T -- "$later" "$out"
  later=
}
take_out() {
  [ -n "$in" ] || return 0
  keep_log
  private_dir "$aside"
  if [ "$in" = "$link" ]; then
    try rm -f -- "$link"
    link=
  else
    out=$aside/${in##*/}
    [ ! -e "$out" ] || try mv -f -T -- "$out" "$aside/.${in##*/}.before"
    try mv -T -- "$in" "$out"
  fi
  in=
  take_changes
  sync -- "$manifests" "$aside"
}
put_in() {
  [ -z "$in" ] || return 0
  case $out in *'
'*) fail refused "more than one manifest in $aside has etcd: leave the one that is to run" ;; esac
  take_changes
  # Waits until kubelet has removed the folder of the last pod, which takes a second or two. Otherwise the next pod starts up to 12 s later.
  n=0
  # The start restarts kubelet then, so there is nothing to wait for.
  ! plane_is_stopped || n=50
  for old in $(ls -d "$pod_logs_dir"/*_"${pod:-etcd}"-* 2>/dev/null); do
    while [ $n -lt 50 ] && [ -d "$kubelet_root/pods/${old##*_}" ]; do n=$((n + 1)); sleep 0.1; done
  done
  # The link is broken since the last boot.
  [ -z "$link" ] || try rm -f -- "$link"
  link= in=$manifests/${out##*/}
  if [ -n "$next" ]; then
    (umask 077; cp -- "$next" "$changed") || fail disk-full "cannot write $changed"
    back_at_boot
    try ln -s -- "$changed" "$in"
    link=$in
  else
    try mv -n -T -- "$out" "$in"
    out=
    stay_at_boot
  fi
  sync -- "$manifests" "$aside"
}
# Makes the next boot put the manifest back before kubelet reads its folder, in case etcdops has not done it by then.
# The unit then removes itself: a resumed run takes that boot for its restart, and does not come here again.
back_at_boot() {
  [ -n "$out" ] || return 0
  private_dir "$root"
  printf '%s\n%s\n' "$manifests/${out##*/}" "$out" >"$at_boot" &&
    printf '%s\n' 'exec <"${0%.sh}" && IFS= read -r to && IFS= read -r from || exit' '[ -e "$to" ] || mv -f -T -- "$from" "$to" || exit' \
      'sync -- "${to%/*}"' "rm -f -- $boot_wish $boot_unit"' "${0%.sh}" "$0"' "rmdir -- ${boot_wish%/*} 2>/dev/null" 'exit 0' >"$at_boot.sh" &&
    printf '%s\n' '[Unit]' "Description=The manifest of etcd that etcdops had moved" Before=kubelet.service '' '[Service]' Type=oneshot "ExecStart=/bin/sh $at_boot.sh" >"$boot_unit" ||
    fail disk-full "cannot write $boot_unit"
  try mkdir -p -- "${boot_wish%/*}"
  try ln -s -f -- "$boot_unit" "$boot_wish"
  sync -- "$at_boot" "$at_boot.sh" "$boot_unit" "$root" "${boot_unit%/*}" "${boot_wish%/*}"
}
stay_at_boot() {
  [ -L "$boot_wish" ] || [ -e "$at_boot" ] || return 0
  try rm -f -- "$boot_wish" "$boot_unit" "$at_boot" "$at_boot.sh"
  rmdir -- "${boot_wish%/*}" 2>/dev/null
  sync -- "${boot_unit%/*}"
}
# etcd is down if there is no process and nothing holds the lock of the database.
is_down() {
  find_etcd
  [ -z "$pid" ] || return 1
  [ -z "$data_of_pod" ] || [ ! -f "$data_of_pod/member/snap/db" ] || flock -n -s "$data_of_pod/member/snap/db" true
}
plane_is_stopped() { [ -d "$aside/control-plane" ]; }
is_stopping() {
  ! is_down || return 0
  newest=$(ls -t "$pod_logs_dir"/*_"${pod:-etcd}"-*/*/*.log 2>/dev/null | head -n 1)
  tail -n 100 -- "$newest" 2>/dev/null | grep -qE 'received (terminated )?signal'
}
# kubelet stops no pod before it has reached an API server, nor while it waits for one. Without the restart, it might start etcd again.
signal_etcd() {
  [ -n "$pid" ] && in_static_pod "$pid" || return 0
  signaled=$pid
  restart_kubelet
  kill -s TERM "$signaled" 2>/dev/null
}
# A new log counts too, because etcd may have exited at once.
has_started() {
  find_etcd
  [ -n "$pid" ] || [ -n "$(find "$pod_logs_dir"/*_"${pod:-etcd}"-* -name '*.log' -newermt "@$1" 2>/dev/null)" ]
}
# The API server crashes while etcd is down, so it probably is in a back-off of up to 5 minutes.
api_server_is_down() { manifests_of kube-apiserver "$manifests"/* >/dev/null && ! pod_runs kube-apiserver; }
# Starts etcd. kubelet is restarted if its back-off or a request to the API server delays the pod.
start_pod() {
  since=$(date +%s.%N) patience=5
  # If the manifest is in place already, an earlier call may have restarted kubelet just now.
  if [ -z "$in" ] && { plane_is_stopped || api_server_is_down; }; then patience=; fi
  put_in
  if [ -n "$patience" ] && within "$patience" has_started "$since"; then return 0; fi
  restart_kubelet
  within 10 has_started "$since"
  return 0
}
# Kubelet gives etcd 30 s to end.
wait_down() {
  latest=$(($(date +%s) + 60)) signaled=
  if plane_is_stopped; then patience=1; else patience=5; fi
  within $patience is_stopping || signal_etcd
  until is_down; do
    [ -z "$signaled" ] || [ "$pid" != "$signaled" ] || [ "$(date +%s)" -lt $((latest - 25)) ] || kill -s KILL "$pid" 2>/dev/null
    [ "$(date +%s)" -lt $latest ] || fail refused "etcd still runs 60 s after its manifest was moved to $out: journalctl -u kubelet"
    sleep 0.1
  done
  # Keeps the end of the log, if kubelet has not removed it yet.
  keep_log
}
settings_files() { find_own_manifest; cat -- "${later:-$own_manifest}"; }
op_start() {
  as_judged || fail refused "the settings of etcd have changed since this start was planned"
  manifest
  [ "$unfence" = no ] || try rm -f "$fence"
  ! fenced || fail refused "etcd is fenced on this host: $fence"
  start_pod
  disarm_again
}
op_stop() {
  manifest
  arm_again
  take_out
  if [ "$again" = 0 ]; then stay_at_boot; else back_at_boot; fi
  wait_down
}
op_restart() {
  manifest
  ! fenced || fail refused "etcd is fenced on this host: $fence"
  take_out; wait_down; start_pod
}
# A fenced member is not started at boot, because kubelet does not have its manifest.
op_fence() {
  manifest
  private_dir "$root"
  printf 'since %s\n' "$(date -u +%Y-%m-%dT%H:%M:%SZ)" >"$fence" || fail disk-full "cannot write $fence"
  sync "$fence" "$root"
  others_first
  stay_at_boot
  take_out; wait_down
}
op_reload() { :; }
end_patience() { :; }
# Writes an override from $copy (the changed manifest) and $settings. It applies from the next start on.
op_override() {
  manifest
  try mkdir -p "$ours"
  ( umask 077; printf '%s' "$copy" | base64 -d >"$ours/$name.yaml" ) || fail disk-full "cannot write $ours/$name.yaml"
  printf '%s\n' "$settings" >"$ours/$name.settings" || fail disk-full "cannot write $ours/$name.settings"
}
# Kubelet keeps the changed copy until etcd is restarted.
op_drop_override() { try rm -f "$ours/$name.yaml" "$ours/$name.settings"; }
op_log() {
  set_most
  { cat "$last_log" 2>/dev/null; pod_logs; } | awk '!s[$0]++' | tail -n "$most" | searched
  put kind static-pod
}
op_leftovers() { ! fenced || put fenced yes; left_behind; }
facts() {
  put kind static-pod
  put manifests "$manifests"
  put aside "$aside"
  put pod_logs_dir "$pod_logs_dir"
  put kubelet "${kubelet:+yes}"
  put linked "${link:+yes}"
  put changed "${later:+yes}"
  find_own_manifest
  set -f; IFS='
'
  for f in $in $out; do
    unset IFS; set +f
    [ "$f" != "$link" ] || continue
    l=$f
    # With an override, the next start uses the changed copy.
    [ "$f" != "$own_manifest" ] || l=${next:-$f}
    { printf 'manifest\nyes\n%s\n%s\n' "$f" "$l"; if [ "$l" = "$own_manifest" ]; then settings_files; else cat -- "$l"; fi; } | pute source
    text="$text
$(cat -- "$l")"
  done
  unset IFS; set +f
  ! fenced || put fence "$fence"
  find_etcd
  if [ -n "$pid" ]; then
    s=; read -r s <"/proc/$pid/stat"; set -- ${s##*) }; put process "$pid ${20}"
  else
    { cat "$last_log" 2>/dev/null; pod_logs; } | awk '!s[$0]++' | cut -d' ' -f2- | log_since_start | pute log
    [ -z "$in" ] || kubelet_error "${pod:-etcd}" | pute kubelet_error
  fi
}
find_program() { :; }
sources() { :; }
override_counts() { [ -e "$ours/$1.yaml" ]; }
run_state() { find_manifests; find_etcd; [ -z "$in$pid" ] || echo "active $pid"; }
last_end() {
  put ended "$(stat -c %Y -- "$last_log" 2>/dev/null)"
  put why_ended "$(tail -n 300 "$last_log" 2>/dev/null | cut -d' ' -f2- | why_ended)"
}
