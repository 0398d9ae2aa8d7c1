# etcd in a systemd unit. Our drop-ins in /run are named zz-etcdops-…, so that systemd reads them last. They are gone after a reboot.
drop_in=/run/systemd/system/$unit.service.d
fence_conf=/etc/systemd/system/$unit.service.d/zz-etcdops-fence.conf
# The fence belongs to the unit: an operator whose inventory has another name for this cluster may have set it.
fence=
[ ! -e "$fence_conf" ] || fence=$(sed -n 's/^AssertPathExists=!//p' "$fence_conf")
fence=${fence:-$root/$cluster.fenced}
fenced() { [ -e "$fence_conf" ] && [ -e "$fence" ]; }
# A failed query prints `unknown`, which must not be taken for a stopped unit.
show() { systemctl show "$unit.service" -p "$1" --value 2>/dev/null || echo unknown; }
# Sets $shown to the unit's properties $@. Only on a host without systemd does a failed query mean that there is no unit.
query_unit() {
  shown=$(systemctl show "$unit.service" "$@" 2>/dev/null) || ! uses_systemd ||
    fail missing "systemctl show failed: $(systemctl show "$unit.service" "$@" 2>&1 >/dev/null | head -n 1)"
}
exists() { query_unit -p LoadState --value; [ "$shown" = loaded ] || fail missing "there is no unit $unit.service on this host"; }
op_reload() { reload; }
reload() { try systemctl daemon-reload; }
# Removes the time limit for a start. Type=notify waits for quorum, and the default limit of 90 s would kill a member that receives a big database.
# The drop-in stays in /run until a run has ended and etcd has started. If it were removed earlier, the default limit would apply again.
# It is written together with everything else that a start needs, so that systemd reloads its files only once: that takes longer than all the rest.
take_time() {
  try mkdir -p "$drop_in"
  printf '[Service]\nTimeoutStartSec=infinity\n' >"$drop_in/zz-etcdops-start.conf" || fail disk-full "cannot write $drop_in"
}
# With the argument `timer`, it first waits for the start that a timer has requested. An active run restores the limit itself.
end_patience() {
  [ -e "$drop_in/zz-etcdops-start.conf" ] || [ -e "$stopped_dependents" ] || return 0
  if [ "${1:-}" = timer ]; then
    # After six hours, the drop-in is left for the next run.
    n=0
    while [ $n -lt 43200 ]; do case $(show Job) in '' | 0) break ;; esac; n=$((n + 1)); sleep 0.5; done
    find_marker
    [ ! -s "$marker" ] || return 0
  fi
  case $(show ActiveState) in active) rm -f "$stopped_dependents" ;; inactive | failed) ;; *) return 0 ;; esac
  rm -f "$drop_in/zz-etcdops-start.conf"
  rmdir "$drop_in" 2>/dev/null
  systemctl daemon-reload 2>/dev/null
}
# Reads the unit's state from systemd with one query.
known() {
  load= limit= drop_ins=
  query_unit -p LoadState -p TimeoutStartUSec -p DropInPaths
  set -f; IFS='
'
  for l in $shown; do
    case $l in LoadState=*) load=${l#*=} ;; TimeoutStartUSec=*) limit=${l#*=} ;; DropInPaths=*) drop_ins=${l#*=} ;; esac
  done
  unset IFS; set +f
  [ "$load" = loaded ] || fail missing "there is no unit $unit.service on this host"
}
# Reloads systemd if the start needs it. $later: a reload can wait until after the start.
patient() {
  changed= later=
  [ "$limit" = infinity ] || { take_time; changed=yes; }
  # If an earlier command was killed after it removed a drop-in, systemd would still use it, and the start would fail. A removed fence does not
  # matter: without its file it has no effect.
  for l in $drop_ins; do case $l in "$fence_conf") [ -e "$l" ] || later=yes ;; */zz-etcdops-*) [ -e "$l" ] || changed=yes ;; esac; done
  [ -z "$changed" ] || { reload; later=; }
  systemctl reset-failed "$unit.service" 2>/dev/null
  return 0
}
# Prints all files that decide how etcd starts, without temporary settings of etcdops.
settings_files() {
  systemctl show "$unit.service" -p FragmentPath -p DropInPaths -p EnvironmentFiles --value 2>/dev/null | sed 's/ (ignore_errors=.*//' | tr ' ' '\n' | while IFS= read -r f; do
    case $f in '' | */zz-etcdops-* | /run/etcdops/*) ;; *) echo "$f"; cat -- $f 2>/dev/null ;; esac
  done
}
op_start() {
  as_judged || fail refused "the settings of etcd have changed since this start was planned"
  known
  [ "$unfence" = yes ] || ! fenced || fail refused "etcd is fenced on this host: $fence_conf"
  [ ! -e "$fence_conf" ] || { try rm -f "$fence_conf" "$fence"; rmdir "${fence_conf%/*}" 2>/dev/null; }
  patient
  try systemctl start --no-block "$unit.service"
  start_dependents
  [ "$enable" = no ] || systemctl is-enabled --quiet "$unit.service" 2>/dev/null || { try systemctl --no-reload enable "$unit.service"; later=yes; }
  [ -z "$later" ] || reload
  disarm_again
}
op_restart() {
  known
  patient
  if [ -z "$(running_dependents)" ]; then
    try systemctl restart --no-block "$unit.service"
  else
    case $(show ActiveState) in inactive | failed) ;; *) try systemctl restart --no-block --job-mode=ignore-requirements "$unit.service" ;; esac
    # This adds the jobs for the units that etcd itself requires.
    try systemctl start --no-block "$unit.service"
  fi
  start_dependents
}
stop_unit() { "$@" systemctl stop --job-mode=ignore-requirements "$unit.service"; }
# `disable` also removes the link through which systemd finds a unit file in another directory.
disable_unit() {
  link=/etc/systemd/system/$unit.service
  [ -L "$link" ] || link=/etc/systemd/system/${unit%%@*}@.service
  [ -L "$link" ] || { try systemctl disable "$unit.service"; return; }
  target=$(readlink -- "$link")
  try systemctl --no-reload disable "$unit.service"
  [ -L "$link" ] || try ln -s -- "$target" "$link"
  reload
}
op_stop() {
  case $(show LoadState) in loaded | masked) ;; *) exists ;; esac
  [ "$disable" = no ] || disable_unit
  record_dependents bound_dependents
  arm_again
  stop_unit try
  end_container
  if [ -e "$drop_in/zz-etcdops-start.conf" ]; then rm -f "$drop_in/zz-etcdops-start.conf"; rmdir "$drop_in" 2>/dev/null; reload; fi
  return 0
}
op_fence() {
  # A fence that cannot be verified is not written.
  query_unit -p LoadState --value
  # A unit that requires etcd and exits cannot restart behind the fence.
  record_dependents running_dependents
  private_dir "$root"
  try mkdir -p "${fence_conf%/*}"
  printf 'since %s\n' "$(date -u +%Y-%m-%dT%H:%M:%SZ)" >"$fence" || fail disk-full "cannot write $fence"
  printf '# Set by etcdops: this member must not start. Lifted by etcdops, or by removing %s.\n[Unit]\nAssertPathExists=!%s\n' "$fence" "$fence" >"$fence_conf" || fail disk-full "cannot write $fence_conf"
  # Also syncs the folders: a fence must survive a power cut.
  sync "$fence" "$fence_conf" "$root" "${fence_conf%/*}" "${fence_conf%/*/*}"
  take_time
  reload
  case " $(show DropInPaths) " in *" $fence_conf "*) ;; *) fail refused "systemd does not read $fence_conf" ;; esac
  others_first
  # From here on nothing can start etcd. A start that is requested while it stops cancels the stop and is then refused, so the stop is repeated.
  n=0
  while :; do
    case $(show ActiveState) in inactive | failed) break ;; esac
    [ $n -lt 300 ] || fail refused "$unit.service does not stop: $said"
    # etcd may wait up to a quarter of an hour before it ends (seen up to 3.5.35), if it has queried the version of a member that then lost its power.
    # Killing it is safe, because everything that it has acknowledged is on the disk.
    code=0
    said=$(stop_unit timeout 20 2>&1) || code=$?
    case $code in
      0) n=$((n + 1)) ;;
      124) n=$((n + 60)); said="killed, and it still runs"; systemctl kill -s KILL "$unit.service" 2>/dev/null ;;
      *) n=$((n + 1)); sleep 0.2 ;;
    esac
  done
  end_container
  if said=$(timeout 10 systemctl start "$unit.service" 2>&1); then started=yes; else started=no; fi
  case $(show ActiveState) in active | activating | reloading) started=yes ;; esac
  if [ $started = yes ]; then
    stop_unit
    fail refused "the fence does not hold: a start was not refused (stopped again)"
  fi
  systemctl reset-failed "$unit.service" 2>/dev/null
  return 0
}
# Writes an override from $env (lines for an EnvironmentFile), $exec (the drop-in), $copy (the changed config file) and $settings.
op_override() {
  exists
  try mkdir -p "$ours" "$drop_in"
  take_time
  # etcd is about to exit by itself, and takes these units with it.
  [ -z "${no_restart:-}" ] || record_dependents bound_dependents
  chmod 755 /run/etcdops "$ours"
  if [ -n "$copy" ]; then
    ( umask 077; printf '%s' "$copy" | base64 -d >"$ours/$name.yaml" ) || fail disk-full "cannot write $ours/$name.yaml"
    copy_attributes "$original" "$ours/$name.yaml"
  fi
  [ -z "${wrapper_copy:-}" ] || write_wrapper_copy
  ( umask 077; printf '%s' "$env" | base64 -d >"$ours/$name.env" ) || fail disk-full "cannot write $ours/$name.env"
  printf '%s\n' "$settings" >"$ours/$name.settings" || fail disk-full "cannot write $ours/$name.settings"
  printf '%s' "$exec" | base64 -d >"$drop_in/zz-etcdops-$name.conf" || fail disk-full "cannot write $drop_in"
  reload
}
op_drop_override() {
  [ -e "$drop_in/zz-etcdops-$name.conf" ] || [ -e "$ours/$name.settings" ] || return 0
  try rm -f "$drop_in/zz-etcdops-$name.conf" "$ours/$name.env" "$ours/$name.yaml" "$ours/$name.wrapper" "$ours/$name.settings"
  rmdir "$drop_in" "$ours" 2>/dev/null
  reload
}
# Prints everything that decides where etcd logs to: its unit, the files that the unit names, and its process if it runs.
unit_texts() {
  systemctl cat "$unit.service"
  systemctl show "$unit.service" -p EnvironmentFiles --value | sed 's/ (ignore_errors=.*//' | while IFS= read -r f; do cat "$f"; done
  pid=$(show MainPID)
  [ "${pid:-0}" -gt 0 ] || return 0
  tr '\0' '\n' <"/proc/$pid/environ"
  tr '\0' ' ' <"/proc/$pid/cmdline"
}
may_log_to_files() {
  case $1 in *Standard[OE]* | *LOG_OUTPUTS* | *log-outputs* | *CONFIG_FILE* | *config-file*) ;; *) return 1 ;; esac
}
# Prints the files that the unit or etcd logs to according to these texts, one on each line.
log_files() {
  may_log_to_files "$1" || return 0
  text=$(printf '%s\n' "$1" | grep -v '^[[:space:]]*[#;]')
  printf '%s\n' "$text" | sed -n -E 's/^Standard(Output|Error)=(file|append|truncate)://p'
  { printf '%s\n' "$text" | candidates LOG_OUTPUTS log-outputs
    printf '%s\n' "$text" | candidates CONFIG_FILE config-file | while IFS= read -r f; do
      awk '/^log-outputs:/ { on = 1; print; next } on && /^ *-/ { print; next } { on = 0 }' "$f" 2>/dev/null
    done
  } | tr ',[]"'"'"' ' '\n' | grep '^/'
}
op_log() {
  set_most
  set -- -u "$unit.service" --no-pager -o short-unix --no-hostname -n "$most"
  [ -z "$since" ] || set -- "$@" --since "-${since}s"
  put zone "$(date +%z)"
  journalctl -q "$@" 2>/dev/null | searched
  log_files "$(unit_texts 2>/dev/null)" | sort -u | while IFS= read -r f; do
    [ -f "$f" ] || continue
    [ -z "$since" ] || [ -n "$(find -L "$f" -newermt "@$(($(date +%s) - since))" 2>/dev/null)" ] || continue
    tail -n "$most" "$f" 2>/dev/null | searched
  done
  return 0
}
op_leftovers() {
  if fenced; then
    put fenced yes
    systemctl is-enabled --quiet "$unit.service" 2>/dev/null || put departed yes
  fi
  # A unit that is still starting needs the drop-in.
  [ ! -e "$drop_in/zz-etcdops-start.conf" ] || [ "$(show SubState)" = start ] || put no_start_limit yes
  left_behind
}
# Without Type=notify, a unit counts as running as soon as it has a process, even in a crash loop.
may_be_in_loop() {
  [ "${restarts:-0}" -gt 1 ] && read -r uptime _ </proc/uptime && [ $((${uptime%.*} - ${begun:-0} / 1000000)) -lt 30 ]
}
last_words() {
  # In a crash loop, the current start has not failed yet.
  restarted=no
  case $state.$sub.$restarts in activating.auto-restart*) ;; activating.*.[1-9]* | active.running.*) restarted=yes ;; esac
  journal_since_start "$unit.service" "$restarted"
  may_log_to_files "$text" || return 0
  log_files "$text" | sort -u | while IFS= read -r f; do [ ! -f "$f" ] || log_since_start "$restarted" <"$f"; done 2>/dev/null
}
# Until the next daemon-reload, systemd knows neither a new drop-in nor the files that a changed unit names.
drop_ins_on_disk() {
  drop_ins=$(for f in "${fence_conf%/*}"/*.conf "$drop_in"/*.conf $drop_ins; do [ ! -f "$f" ] || echo "${f##*/} $f"; done | sort -s -u -k1,1 | cut -d' ' -f2)
  put drop_ins "$drop_ins"
}
paths_on_disk() {
  set -f
  for f in $(printf '%s\n' "$text" | sed -n 's|^EnvironmentFile=-\{0,1\}\(/[^%]*\)$|\1|p'); do
    case "$files " in *" $f "*) ;; *) files="$files $f" ;; esac
  done
  set +f
  f=$(printf '%s\n' "$text" | sed -n 's|^ExecStart=[-+!@:]*\([^ ]*\).*|\1|p' | tail -n 1)
  case $f in *[%\\]*) ;; /*) binary=$f ;; esac
}
# Reports the files that each wildcard in $files matches.
wildcard_facts() {
  set -f
  for l in $files; do
    set +f
    case $l in *[*?[]*) for f in $l; do [ ! -e "$f" ] || put env_match "$l$nl$f"; done ;; esac
  done
  set +f
}
# systemd reports no settings of a masked unit. The file that the mask hides still shows where the data is.
behind_mask() {
  for l in "$unit" "${unit%%@*}@"; do
    for f in /etc /run /usr/local/lib /usr/lib /lib; do
      f=$f/systemd/system/$l.service
      [ ! -s "$f" ] || { fragment=$f stale=yes hidden=yes; put behind_mask "$f"; return; }
    done
  done
}
# Reports everything that decides the state and the settings of etcd.
facts() {
  query_unit -p LoadState -p ActiveState -p SubState -p InvocationID -p MainPID -p FragmentPath -p DropInPaths -p User -p Environment -p EnvironmentFiles -p ExecStart -p UnitFileState -p ExecMainStatus -p ExecMainCode -p NRestarts -p Job -p NeedDaemonReload -p Names -p ExecStartPre -p StateDirectory -p InactiveExitTimestampMonotonic -p InactiveEnterTimestampMonotonic -p RequiredBy -p RequisiteOf -p BoundBy -p ConsistsOf
  put show "$shown"
  dependent_facts
  fragment= drop_ins= files= before= state= sub= line= begun= stale= restarts= hidden=
  set -f; IFS='
'
  for l in $shown; do
    v=${l#*=}
    case $l in
      ActiveState=*) state=$v ;;
      SubState=*) sub=$v ;;
      MainPID=*) pid=$v ;;
      User=*) maker=$v runs_as=$v ;;
      FragmentPath=*) fragment=$v ;;
      DropInPaths=*) drop_ins=$v ;;
      # Before 238, systemd prints the name without the s.
      EnvironmentFile*=*' (ignore_errors='*) files="$files ${v% (ignore_errors=*}" ;;
      ExecStart='{ path='*) binary=${v#*path=}; binary=${binary%% *} line=${v#*argv[]=}; line=${line%% ; ignore_errors=*} ;;
      InactiveExitTimestampMonotonic=*) begun=$v ;;
      NRestarts=*) restarts=$v ;;
      NeedDaemonReload=yes) stale=yes ;;
      ExecStartPre=?* | StateDirectory=?*) before=yes ;;
    esac
  done
  unset IFS; set +f
  if [ "$state" = failed ] && read -r l _ </proc/uptime; then put failed_uptime "${l%.*}"; fi
  case $shown in *LoadState=masked*) behind_mask ;; esac
  # systemd does not notice a new directory of drop-ins.
  for f in "${fence_conf%/*}"/*.conf "$drop_in"/*.conf; do
    case " $drop_ins " in *" $f "*) ;; *) [ -z "$fragment" ] || [ ! -f "$f" ] || stale=yes ;; esac
  done
  [ -z "$stale" ] || drop_ins_on_disk
  for f in $fragment $drop_ins; do
    l=$(cat -- "$f" 2>/dev/null) || continue
    put part "$f
$l"
    text="$text
$l"
  done
  [ -z "$stale" ] || paths_on_disk
  [ -z "$hidden" ] || runs_as=$(printf '%s\n' "$text" | sed -n 's/^User=//p' | tail -n 1)
  container_facts "$line" "$begun"
  read -r l </proc/sys/kernel/hostname; put hostname "$l"
  wildcard_facts
  # A path can depend on a variable of DefaultEnvironment=.
  case $line in *-dir*\$* | *-config-file*\$*) put inherited "$(systemctl show-environment 2>/dev/null)" ;; esac
  for f in $files; do
    [ ! -e "$f" ] || { l=$(cat "$f"); put env_file "$f
$l"; text="$text
$l"; }
  done
  ! fenced || put fence "$fence_conf"
  # If a command runs before the start, or systemd creates a folder, it does not matter whether etcd itself may create folders.
  [ -z "$before" ] || maker=
  [ -z "$maker" ] || maker_group=$(id -g -- "$maker" 2>/dev/null) || maker=
  [ "${with_log:-}" != no ] || return 0
  if [ "$state.$sub" != active.running ] || may_be_in_loop; then put_output log last_words; fi
}
# Finds etcd's program if the unit starts it through a shell or a script.
find_program() {
  case ${binary##*/} in '' | etcd | docker | podman | nerdctl) return ;; esac
  l=$(head -c 65536 -- "$binary" 2>/dev/null | tr -d '\0')
  case $l in '#!'*) put script "$binary
$l"; text="$text
$l" ;; esac
  for f in $(printf '%s\n' "$text" | grep -v '^[[:space:]]*#' | grep -oE '/[A-Za-z0-9_./-]*/etcd([^A-Za-z0-9_./-]|$)' | tr -cd 'A-Za-z0-9_./\n-'); do
    [ ! -f "$f" ] || [ ! -x "$f" ] || { binary=$f; return; }
  done
  at=; on_path etcd; binary=${at:-$binary}
}
sources() {
  source_file unit "$fragment"
  for f in $drop_ins; do source_file drop-in "$f"; done
  for f in $files; do source_file env-file "$f"; done
}
override_counts() { [ -e "$drop_in/zz-etcdops-$1.conf" ]; }
# If this changes, etcd was started in the meantime.
run_state() { show ActiveState; show InvocationID; }
is_down() { case $(show ActiveState).$(show MainPID) in inactive.0 | failed.0) ;; *) return 1 ;; esac; }
last_end() {
  ended=$(systemctl show "$unit.service" -p ExecMainExitTimestamp --value 2>/dev/null)
  [ -z "$ended" ] || put ended "$(date -d "$ended" +%s 2>/dev/null)"
  put why_ended "$(journalctl -q -u "$unit.service" -n 300 --no-pager -o cat 2>/dev/null | why_ended)"
}
