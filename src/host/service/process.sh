# A plain process of the playground, in $folder: argv and env (one per line), pid (`PID STARTTICKS`), log, data, state.
ours=$root
fence=$root/$cluster.fenced
fenced() { [ -e "$fence" ]; }
# The other threads of a zombie keep its ports and files open until they have exited too.
ticks() { s=$(cat "/proc/$1/stat" 2>/dev/null) || return 1; s=${s##*) }; set -- $s; [ "$1" != Z ] || [ "${18}" -gt 1 ] && printf '%s' "${20}"; }
alive() {
  pid=; began=
  [ -s "$folder/pid" ] && read -r pid began <"$folder/pid" && [ -n "$began" ] && [ "$(ticks "$pid")" = "$began" ]
}
exists() {
  [ -s "$folder/argv" ] || fail missing "there is no $folder/argv"
  [ -O "$folder" ] || fail refused "$folder belongs to another account: run etcdops as that one"
}
settings_files() { cat "$folder/argv" "$folder/env" 2>/dev/null; }
op_start() {
  as_judged || fail refused "the settings of etcd have changed since this start was planned"
  exists
  [ "$unfence" = no ] || try rm -f "$fence"
  ! fenced || fail refused "etcd is fenced on this host: $fence"
  if ! alive; then
    [ "$enable" = no ] || put note "a playground member cannot be started at boot"
    launch_process
  fi
  disarm_again
}
# Overrides come last, because the last value of a variable or flag is used.
launch_process() {
  cd "$folder" || fail missing "there is no folder $folder"
  {
    [ ! -e env ] || cat env
    for f in "$ours"/*.env; do [ ! -e "$f" ] || cat "$f"; done
    printf 'PATH=%s\nHOME=%s\n' "$PATH" "${HOME:-/}"
    cat argv
    for f in "$ours"/*.args; do [ ! -e "$f" ] || cat "$f"; done
  } | tr '\n' '\0' | xargs -0 setsid sh -c '
    s=$(cat /proc/$$/stat); s=${s##*) }; f=$1; shift
    exec 7>&- 8>&- 9>&- </dev/null >>"$f/log" 2>&1
    echo "$$ $(echo "$s" | cut -d" " -f20)" >"$f/pid.new" && mv -f "$f/pid.new" "$f/pid"
    exec env -i "$@"' sh "$folder" >/dev/null 2>&1 &
  n=0
  until alive || [ $n -ge 100 ]; do n=$((n + 1)); sleep 0.02; done
  [ $n -lt 100 ] || fail refused "etcd ended at once: $(tail -n 1 "$folder/log")"
}
end_process() {
  if alive; then
    kill -TERM "$pid"
    n=0
    while alive; do
      n=$((n + 1))
      [ $n != 600 ] || kill -KILL "$pid"
      sleep 0.05
    done
  fi
  rm -f "$folder/pid"
}
# Runs $1.sh after $2 seconds. There are no timers here, so a sleeping process waits. A reboot ends it together with etcd.
wait_to_run() {
  setsid sh -c 'exec 7>&- 8>&- 9>&-; s=$(cat /proc/$$/stat); s=${s##*) }; echo "$$ $(echo "$s" | cut -d" " -f20)" >"$1.pid"; sleep "$2"; exec sh "$1.sh"' sh "$1" "$2" </dev/null >/dev/null 2>&1 &
  n=0; until [ -s "$1.pid" ] || [ $n -ge 100 ]; do n=$((n + 1)); sleep 0.02; done
}
waits() { [ -s "$1.pid" ] && read -r pid began <"$1.pid" && [ -n "$began" ] && [ "$(ticks "$pid")" = "$began" ]; }
# Ends a waiting process, unless it is the one that runs this.
end_waiting() { if waits "$1" && [ "$pid" != $$ ]; then kill -TERM "-$pid" 2>/dev/null; fi; }
again_armed() { waits "$ours/start-again"; }
disarm_again() { end_waiting "$ours/start-again"; rm -f "$ours/start-again.pid" "$ours/start-again.sh" "$ours/start-again.after"; }
renew_again() {
  read -r again <"$ours/start-again.after" || return 0
  end_waiting "$ours/start-again"
  rm -f "$ours/start-again.pid"
  wait_to_run "$ours/start-again" "$again"
}
# Arms the start after a temporary stop. Like with systemd, this happens before the stop and replaces the timer of an earlier one.
arm_again() {
  disarm_again
  [ "$again" != 0 ] || return 0
  private_dir "$root"
  { echo "judged=$(settings_digest)"; printf '%s' "$start_script"; } >"$ours/start-again.sh" || fail disk-full "cannot write $ours/start-again.sh"
  echo "$again" >"$ours/start-again.after"
  wait_to_run "$ours/start-again" "$again"
}
op_stop() { exists; arm_again; end_process; }
op_restart() { exists; ! fenced || fail refused "etcd is fenced on this host: $fence"; end_process; launch_process; }
op_reload() { :; }
end_patience() { :; }
op_fence() { private_dir "$root"; date >"$fence" || fail disk-full "cannot write $fence"; sync "$fence" "$root"; others_first; end_process; }
op_override() {
  exists
  private_dir "$root"
  printf '%s' "$env" | base64 -d >"$ours/$name.env" || fail disk-full "cannot write $ours/$name.env"
  printf '%s' "$exec" | base64 -d >"$ours/$name.args" || fail disk-full "cannot write $ours/$name.args"
  printf '%s\n' "$settings" >"$ours/$name.settings" || fail disk-full "cannot write $ours/$name.settings"
}
op_drop_override() { try rm -f "$ours/$name.env" "$ours/$name.args" "$ours/$name.settings"; }
op_arm_lease() {
  command -v curl >/dev/null || command -v "$instead" >/dev/null || fail unsupported "this host has neither curl nor $instead"
  see_keys
  op_disarm_lease
  private_dir "$root"
  lease_text >"$ours/$name.lease.sh" || fail disk-full "cannot write $ours/$name.lease.sh"
  date -u -d "@$(( $(date +%s) + after ))" +%Y-%m-%dT%H:%M:%SZ >"$ours/$name.lease"
  wait_to_run "$ours/$name.lease" "$after"
}
op_disarm_lease() {
  end_waiting "$ours/$name.lease"
  try rm -f "$ours/$name.lease" "$ours/$name.lease.sh" "$ours/$name.lease.pid"
}
op_log() {
  put zone "$(date +%z)"
  set_most
  tail -n "$most" "$folder/log" 2>/dev/null | searched
}
op_leftovers() {
  ! fenced || put fenced yes
  left_behind
}
left_behind() {
  for f in "$ours"/*.settings; do [ ! -e "$f" ] || { f=${f##*/}; put override "${f%.settings}"; }; done
  for f in "$ours"/*.lease; do [ ! -e "$f" ] || { v=$(cat "$f"); f=${f##*/}; put lease "${f%.lease} $v"; }; done
}
facts() {
  [ -s "$folder/argv" ] || return
  text=$(cat "$folder/argv"); put argv "$text"
  binary=${text%%
*}
  [ ! -e "$folder/env" ] || { l=$(cat "$folder/env"); put env_file "$folder/env
$l"; text="$text
$l"; }
  for f in "$ours"/*.env; do [ ! -e "$f" ] || put env_file "$f
$(cat "$f")"; done
  for f in "$ours"/*.args; do [ ! -e "$f" ] || put args "$(cat "$f")"; done
  ! fenced || put fence "$fence"
  if alive; then put pid "$pid $began"; else [ -z "$began" ] || put ended "$pid $began"; pid=; log_since_start 2>/dev/null <"$folder/log" | pute log; fi
}
find_program() { :; }
sources() {
  source_file unit "$folder/argv"
  source_file env-file "$folder/env"
}
override_counts() { :; }
run_state() { ! alive || echo active; }
is_down() { ! alive; }
last_end() {
  put ended "$(stat -c %Y -- "$folder/log" 2>/dev/null)"
  put why_ended "$(tail -n 300 "$folder/log" 2>/dev/null | why_ended)"
}
