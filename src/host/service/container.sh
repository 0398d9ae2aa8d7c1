# etcd in a container that the unit starts with `podman run … IMAGE etcd …` or docker. The host sees its process.
# Finds the engine and the name of the container in a command line.
find_engine() {
  engine=
  case " $1 " in
    *[/\ ]podman\ *run\ *) engine=podman ;;
    *[/\ ]docker\ *run\ *) engine=docker ;;
    *[/\ ]nerdctl\ *run\ *) engine=nerdctl ;;
    *) return 1 ;;
  esac
  read_engine_options "$1"
  container=$run_name
}
# Sets $run_name, $run_volumes and $run_env_files to the values of these options in the command line $1.
read_engine_options() {
  run_name= run_volumes= run_env_files=
  set -f; set -- $1; set +f
  while [ $# != 0 ] && [ "$1" != run ]; do shift; done

  option=
  for word; do
    case $option:$word in
      :-v | :--name | :--volume | :--env-file) option=$word; continue ;;
      :--name=* | :--volume=* | :--env-file=*) option=${word%%=*} word=${word#*=} ;;
    esac
    case $option in
      --name) run_name=${run_name:-$word} ;;
      -v | --volume) run_volumes="$run_volumes $word" ;;
      --env-file) run_env_files="$run_env_files $word" ;;
    esac
    option=
  done
}
# Prints the command line with the container's paths replaced by the host's. Call this in a subshell.
with_host_paths() {
  read_engine_options "$1"
  export run_volumes
  exec awk -v line="$1" 'BEGIN {
      count = split(ENVIRON["run_volumes"], volumes, " ")
      for (i = 1; i <= count; i++) {
        split(volumes[i], a, ":")
        if (a[1] ~ /^\//) { sub(/\/$/, "", a[1]); sub(/\/$/, "", a[2]); n++; from[n] = a[2]; to[n] = a[1] }
      }
      words = split(line, w, " ")
      for (i = 1; i <= words; i++) {
        at = index(w[i], "=/"); head = substr(w[i], 1, at); path = substr(w[i], at + 1); best = 0
        for (k = 1; k <= n; k++) if (index(path "/", from[k] "/") == 1 && (!best || length(from[k]) > length(from[best]))) best = k
        printf "%s%s", (i > 1 ? " " : ""), best ? head to[best] substr(path, length(from[best]) + 1) : w[i]
      }
      print ""
    }'
}
# Whether process $1 or one of its ancestors is in the control group $2, as podman's monitor is in that of the unit.
descends_from_cgroup() {
  ancestor=$1
  while [ -n "$2" ] && [ "${ancestor:-0}" -gt 1 ]; do
    cgroup=$2 awk -F: 'index($3 "/", ENVIRON["cgroup"] "/") == 1 { found = 1 } END { exit !found }' "/proc/$ancestor/cgroup" 2>/dev/null && return 0
    ancestor=$(awk '$1 == "PPid:" { print $2 }' "/proc/$ancestor/status" 2>/dev/null)
  done
  return 1
}
# Prints the processes named etcd that run in a container and started after the unit ($1, in microseconds since the boot).
container_candidates() {
  earliest=$((${1:-0} / 10000 - 1))
  for candidate in $(pids_named etcd); do
    [ ! "/proc/$candidate/ns/pid" -ef /proc/self/ns/pid ] || continue
    read -r status 2>/dev/null <"/proc/$candidate/stat" || continue
    set -- ${status##*) }
    [ "${20}" -lt "$earliest" ] || echo "$candidate"
  done
}
# Sets $pid to the etcd process in the unit's container. $confirmed is set if systemd or the engine vouches for it. $1: the unit's start time.
find_in_container() {
  found=$(container_candidates "$1")
  [ -n "$found" ] || return 0
  unit_cgroup=$(show ControlGroup)
  for candidate in $found; do
    ! descends_from_cgroup "$candidate" "$unit_cgroup" || pid=$candidate confirmed=yes
  done
  [ -z "$pid" ] || return 0
  first=$("$engine" inspect -f '{{.State.Pid}}' "$container" 2>/dev/null)
  if [ -n "$first" ]; then
    for candidate in $found; do
      [ "$(readlink "/proc/$candidate/ns/pid")" != "$(readlink "/proc/$first/ns/pid")" ] || pid=$candidate confirmed=yes
    done
    return 0
  fi
  # The engine does not know the name, which may be missing or a variable. Accept a single container of root or of the unit's user.
  # Every other user needs a user namespace to create a container.
  unit_uid=$(id -u -- "$runs_as" 2>/dev/null)
  set --
  for candidate in $found; do
    if [ "$(readlink "/proc/$candidate/ns/user")" = "$(readlink /proc/self/ns/user)" ] || [ "$(process_uid "$candidate")" = "${unit_uid:-0}" ]; then
      set -- "$@" "$candidate"
    fi
  done
  [ $# != 1 ] || pid=$1
}
# Runs a command in the file system of the container of process $1: as nobody, without a network, and unable to gain privileges or to see
# other processes of the host.
run_confined() {
  target=$1
  shift
  timeout -s KILL 10 env -i PATH="$PATH" unshare --net --ipc --pid --kill-child setpriv --no-new-privs \
    nsenter --target "$target" --mount --root --wd --setuid 65534 --setgid 65534 -- "$@" </dev/null 3<&- 4<&- 5<&- 6<&- 7<&- 8<&- 9<&-
}
# The image's tag may not be a version, so the binary of process $pid is asked.
report_version() { put container_version "$(run_confined "$pid" "$(readlink "/proc/$pid/exe")" --version 2>/dev/null | head -n 1)"; }
# Reports the facts of a container. $1: the command line, $2: the time of the unit's start.
container_facts() {
  find_run_line "$1" || return 0
  if [ -n "$start_script_path" ]; then
    put script "$start_script_path
$(head -c 65536 -- "$start_script_path")"
    # The script may be named etcd. Asking it for its version would start a container.
    binary=$engine files="$files $sourced"
    set -- "$run_line $start_arguments" "$2"
  fi
  pid= confirmed=
  # If the unit does not run, a process found now would be that of another container.
  case $state in active | activating | reloading | deactivating) find_in_container "$2" ;; esac
  put process "$pid"
  [ -z "$confirmed" ] || report_version
  read_engine_options "$1"
  files=$files$run_env_files
  for f in $run_volumes; do
    # The source of a named volume is neither a path nor a variable.
    case $f in [!/.\$:]*:*) f=${f%%:*} ;; *) continue ;; esac
    put volume "$f
$("$engine" volume inspect -f '{{.Mountpoint}}' "$f" 2>/dev/null)"
  done
  text="$text
$(with_host_paths "$1")"
}
# Stops a container that has outlived the command that started it.
end_container() {
  run_line=$(show ExecStart); run_line=${run_line#*'argv[]='}
  find_run_line "${run_line%% ; ignore_errors=*}" && [ -n "$container" ] || return 0
  # docker applies a restart policy when its daemon starts, even to a container that was stopped. The unit's next start creates a new container.
  case $run_line in *' --restart'[=\ ]*) "$engine" update --restart=no "$container" >/dev/null 2>&1 ;; esac
  [ "$("$engine" inspect -f '{{.State.Running}}' "$container" 2>/dev/null)" != true ] || try "$engine" stop -t 60 "$container"
}
