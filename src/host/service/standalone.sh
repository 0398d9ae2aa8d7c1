# etcd in the container $unit, which no systemd unit starts. $engines: the engines that may have it.
fence=$root/container-$unit.fence
# The restart policy that etcdops has replaced with `no`.
saved_policy=$root/container-$unit.policy
state_template='{{.State.Status}} {{.State.Pid}} {{with .HostConfig.RestartPolicy}}{{.Name}}:{{.MaximumRetryCount}}{{end}};'
# The whole container, and on a second line its paths in the form of a command line.
facts_template='{{json .}}
run {{range .Mounts}}-v {{.Source}}:{{.Destination}} {{if .Name}}--named={{.Name}} {{end}}{{end}}{{range .Config.Env}}{{.}} {{end}}{{range .Args}}{{.}} {{end}}'
# Sets $engine, $status, $policy and $first_pid. If no engine has the container, $engine_error has any other reason than its absence.
# $details has the output of the template $1, because each call of the engine takes a while.
find_container() {
  engine_error='' responded=''
  for engine in $engines; do
    command -v "$engine" >/dev/null || continue
    if answer=$(inspect_container "$state_template${1:-}" 2>/dev/null); then
      details=${answer#*;} answer=${answer%%;*}
      status=${answer%% *} first_pid=${answer#* } policy=${answer##* }
      first_pid=${first_pid%% *} policy=${policy%:0}
      policy=${policy:-no}
      return 0
    fi
    answer=$(inspect_container "$state_template" 2>&1 | tail -n 1)
    case $answer in
      *[Nn]'o such container'*) responded=yes ;;
      *) [ -n "$responded$engine_error" ] || engine_error="$engine: ${answer:-timed out}" ;;
    esac
  done
  engine='' status='' first_pid=0 policy=no
  return 1
}
inspect_container() { timeout 20 "$engine" container inspect -f "$1" "$unit"; }
exists() {
  find_container && return 0
  [ -z "$engine_error" ] || fail refused "the container engine does not respond: $engine_error"
  fail missing "there is no container $unit on this host"
}
is_up() { case $status in running | restarting | paused | stopping) ;; *) return 1 ;; esac; }
# podman has no daemon. A unit starts its containers at boot, if the administrator has enabled it.
starts_at_boot() {
  case $policy in always | unless-stopped) ;; *) return 1 ;; esac
  [ "$engine" != podman ] || systemctl is-enabled --quiet podman-restart.service 2>/dev/null
}
# Whether the engine may start the stopped container again. docker also applies `on-failure` when its daemon starts.
may_come_back() {
  if [ "$engine" = podman ]; then starts_at_boot; else [ "$policy" != no ] && [ "$status" != created ]; fi
}
fenced() { [ -e "$fence" ] && find_container && ! may_come_back; }
suspend_policy() {
  if [ "$engine" = podman ]; then starts_at_boot || return 0; else [ "$policy" != no ] || return 0; fi
  private_dir "$root"
  echo "$policy" >"$saved_policy" || fail disk-full "cannot write $saved_policy"
  sync "$saved_policy" "$root"
  try "$engine" update --restart=no "$unit"
}
restore_policy() {
  [ -s "$saved_policy" ] || return 0
  # A container that was recreated in the meantime has its own policy.
  [ "$policy" != no ] || try "$engine" update --restart="$(cat "$saved_policy")" "$unit"
  try rm -f "$saved_policy"
}
settings_files() { ! find_container '{{.Created}}' || echo "$details"; }
# podman would leave the container's monitor in etcdops' transient unit, which ends with this script, if it saw that unit's ID.
launch() { env -u INVOCATION_ID "$engine" "$@" 3<&- 4<&- 5<&- 6<&- 7<&- 8<&- 9<&-; }
op_start() {
  as_judged || fail refused "the settings of etcd have changed since this start was planned"
  [ "$unfence" = yes ] || ! fenced || fail refused "etcd is fenced on this host: $fence"
  exists
  [ "$enable$unfence" = nono ] || restore_policy
  try rm -f "$fence"
  if [ "$status" = paused ]; then try "$engine" unpause "$unit"; else try launch start "$unit"; fi
  disarm_again
}
op_stop() {
  exists
  [ "$disable" = no ] || suspend_policy
  arm_again
  try "$engine" stop -t 60 "$unit"
}
op_restart() {
  ! fenced || fail refused "etcd is fenced on this host: $fence"
  exists
  try launch restart -t 60 "$unit"
}
op_fence() {
  exists
  private_dir "$root"
  printf 'since %s\n' "$(date -u +%Y-%m-%dT%H:%M:%SZ)" >"$fence" || fail disk-full "cannot write $fence"
  sync "$fence" "$root"
  suspend_policy
  others_first
  # Killing etcd after this time is safe, because everything that it has acknowledged is on the disk.
  try "$engine" stop -t 20 "$unit"
  if ! fenced || is_up; then fail refused "the fence does not hold: the container is $status with the restart policy $policy"; fi
}
op_reload() { :; }
end_patience() { :; }
op_override() { fail unsupported "the settings of the container $unit cannot be changed"; }
op_drop_override() { :; }
container_log() { timeout 20 "$engine" logs --timestamps "$@" "$unit" 2>&1; }
op_log() {
  exists
  # Some logging drivers cannot be read.
  try "$engine" logs --tail 0 "$unit"
  set_most
  put zone "$(date +%z)"
  container_log --tail "$most" ${since:+--since "${since}s"} | searched
  put kind standalone-container
}
op_leftovers() {
  ! fenced || put fenced yes
  left_behind
}
# Sets $pid to etcd's process, which may be a descendant of the container's first process.
find_etcd() {
  set -- "$first_pid"
  while [ "${1:-0}" != 0 ]; do
    [ "$(cat "/proc/$1/comm" 2>/dev/null)" != etcd ] || { pid=$1; return; }
    children=$(cat "/proc/$1"/task/*/children 2>/dev/null)
    shift
    # shellcheck disable=SC2086
    set -- "$@" $children
  done
}
facts() {
  put kind standalone-container
  find_container "$facts_template" || { put engine_error "$engine_error"; return 0; }
  put engine "$engine"
  printf '%s\n' "$details" | head -n 1 | pute container
  line=$(printf '%s\n' "$details" | tail -n +2 | tr '\n' ' ')
  text=$(with_host_paths "$line")
  printf '%s\n' "$line" | tr ' ' '\n' | sed -n 's/^--named=//p' | xargs -r "$engine" volume inspect 2>/dev/null | pute volumes
  [ ! -e "$fence" ] || may_come_back || put fence "$fence"
  [ ! -e "$saved_policy" ] || [ "$policy" != no ] || put policy_saved yes
  if starts_at_boot; then
    put boots yes
    [ "$engine" != podman ] || podman update --help 2>/dev/null | grep -q -e --restart || put fixed_policy yes
  fi
  find_etcd
  put process "$pid"
  if [ -n "$pid" ]; then
    report_version
  elif command -v log_since_start >/dev/null; then
    container_log --tail 2000 | cut -d' ' -f2- | log_since_start | pute log
  fi
}
find_program() { :; }
sources() { :; }
override_counts() { return 1; }
# A container may keep running while its engine does not respond.
run_state() {
  if ! find_container; then
    [ -z "$engine_error" ] || echo unknown
  elif is_up; then
    echo "active $first_pid"
  fi
}
is_down() { if find_container; then ! is_up; else [ -z "$engine_error" ]; fi; }
last_end() {
  find_container '{{json .State.FinishedAt}}' || return 0
  ended=$(echo "$details" | tr -d '"')
  case $ended in 2*) put ended "$(date -d "$ended" +%s 2>/dev/null)" ;; esac
  put why_ended "$(container_log --tail 300 | cut -d' ' -f2- | why_ended)"
}
