# A change that continues without our connection. $root/$run/$key has script, input, stdout, stderr and status.
# While it runs, its runner holds an exclusive lock on $key/running and a shared one on $run/lock; the processes that it starts hold neither.
dir=$root/$run/$key
tell() {
  if [ -s "$dir/status" ]; then
    put state ended
    read -r code <"$dir/status"
    put code "$code"
    [ ! -s "$dir/stdout" ] || head -c 1048576 "$dir/stdout" | pute stdout
    [ ! -s "$dir/stderr" ] || tail -c 65536 "$dir/stderr" | pute stderr
  elif [ ! -e "$dir/started" ]; then
    put state absent
  elif ! flock -n -s "$dir/running" true; then
    put state running
    put seconds "$(( $(date +%s) - $(stat -c %Y "$dir/started") ))"
  elif [ -s "$dir/status" ]; then
    tell
  else
    put state vanished
  fi
}
launch() {
  printf "%s" "${SUDO_USER:-}" >"$dir/login"
  printf '%s' "$body" | base64 -d >"$dir/script" || fail disk-full "cannot write $dir/script"
  cat >"$dir/runner" <<'EOF'
exec 9>>"$1" 8>>"$2/running" </dev/null >/dev/null 2>&1
flock -s 9; flock 8
: >"$2/began"
cd /
sh "$2/script" "$2" 8>&- 9>&- >"$2/stdout" 2>"$2/stderr"
code=$?
rm -f "$2/reserve"
echo $code >"$2/status.new" && sync "$2/status.new"
mv -f "$2/status.new" "$2/status"
EOF
  [ -s "$dir/runner" ] || fail disk-full "cannot write $dir/runner"
  # A change that fills the disk needs room to say so.
  head -c 16384 /dev/zero 2>/dev/null >"$dir/reserve"
  create_file "$dir/started"
  if uses_systemd && [ "$(id -u)" = 0 ]; then
    said=$(systemd-run --quiet --collect --unit="$job" -p KillMode=process -- /bin/sh "$dir/runner" "$root/$run/lock" "$dir" 2>&1) || {
      rm -f "$dir/started"
      fail refused "systemd-run: $said"
    }
  else
    setsid sh "$dir/runner" "$root/$run/lock" "$dir" 7>&- </dev/null >/dev/null 2>&1 &
  fi
  n=0
  until [ -e "$dir/began" ] || [ $n -ge 2000 ]; do n=$((n + 1)); sleep 0.005; done
}
# Starts the change once, however often it is requested, and waits for its end.
begin() {
  umask 077
  private_dir "$root"
  [ -d "$dir" ] || try mkdir -p "$dir"
  create_file "$dir/start"
  exec 7>>"$dir/start"
  flock 7
  [ -e "$dir/started" ] || launch
  exec 7>&-
  flock -w "$bound" -s "$dir/running" true
  tell
}
