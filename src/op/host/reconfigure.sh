# shellcheck shell=sh disable=SC2030,SC2031,SC2034,SC2154,SC2317
# Changes etcd's configuration files and restarts it, for every kind of service. Each changed file has a directory in
# $previous with its path, its old content (`before`) and its new content (`after`).

# Runs a function, and prints its error instead of ending the operation.
capture_error() (
  ends=
  fail() {
    by_name "$2"
    exit 1
  }
  "$@"
)
# Prints the PID of etcd (0 if there is none) and the state of its unit.
etcd_process() (
  binary='' pid='' text='' maker='' runs_as='' state='' sub=''
  facts >/dev/null 2>&1 </dev/null
  printf '%s %s.%s\n' "${pid:-0}" "$state" "$sub"
)
# Prints the fatal error from the log of the last process.
exit_reason() (
  ! command -v keep_log >/dev/null || keep_log
  put() { [ "$1" != why_ended ] || printf '%s\n' "$2"; }
  last_end 2>/dev/null | sed -E 's/,"stacktrace":.*/}/; s/^[{].*"msg":"([^"]*)".*"error":"(([^"\\]|\\.)*)".*/\1: \2/' | cut -c1-400
)
# Succeeds once a process other than $1 has run for 3 seconds. Fails if etcd exits, or does not start.
stays_up() {
  last_pid=0 up_since=0 exits=0 failures=0
  limit=$(($(date +%s) + 300)) idle_since=$(date +%s)
  while now=$(date +%s) && [ "$now" -lt "$limit" ]; do
    sample=$(etcd_process)
    if [ "${sample%% *}" != "$last_pid" ] && [ "$last_pid" != 0 ]; then
      exits=$((exits + 1)) last_pid=0
    fi
    case $sample in
      '0 failed.'* | '0 '*.auto-restart*) failures=$((failures + 1)) ;;
      '0 activating.'* | '0 deactivating.'*) idle_since=$now ;;
      '0 '*) [ $((now - idle_since)) -lt $((exits > 0 ? 5 : 30)) ] || return 1 ;;
      "$1 "*) idle_since=$now ;;
      "$last_pid "*)
        idle_since=$now
        [ $((now - up_since)) -lt 3 ] || return 0
        ;;
      *) last_pid=${sample%% *} up_since=$now idle_since=$now ;;
    esac
    [ "$exits" -lt 2 ] && [ "$failures" -lt 4 ] || return 1
    sleep 0.4
  done
  return 1
}
# Restarts etcd and watches the new process. Sets $trouble if it fails.
restart_and_watch() {
  old_process=$(etcd_process)
  trouble=$(capture_error op_reload && capture_error op_restart) || return 1
  ! stays_up "${old_process%% *}" || return 0
  trouble=$(exit_reason)
  return 1
}
# A changed manifest waits in a file of this form, and the restart moves it into place.
is_next_manifest() { case $1 in *.etcdops/.*.later) ;; *) return 1 ;; esac; }
# Prints what the next start would read in place of the file $1. Fails if there is no such file.
present_content() {
  if is_next_manifest "$1"; then
    (find_manifests && settings_files)
  else
    [ -e "$1" ] && cat -- "$1"
  fi
}
# Replaces the file $1 with the content of $2, if its digest is $3. Mode and owner stay.
replace_config_file() (
  path=$1 input=$2 was=$3 mode='' owner='' ends=''
  op_write </dev/null
)
# Each line of $input has the expected digest, the new content and the path of one file.
write_configuration() {
  [ -s "${input:-}" ] || return 0
  umask 077
  while read -r expected content file; do
    saved=$previous/$(printf '%s' "$file" | tr / +)
    private_dir "$saved"
    rm -f -- "$saved/path" "$saved/before"
    printf '%s' "${content#:}" | base64 -d >"$saved/after" || fail disk-full "cannot write $saved/after"
    if [ -e "$file" ] || is_next_manifest "$file"; then
      present_content "$file" >"$saved/before" || fail disk-full "cannot write $saved/before"
    fi
    printf '%s\n' "$file" >"$saved/path" || fail disk-full "cannot write $saved/path"
    try sync -- "$saved"/* "$saved"
    (umask 022 && replace_config_file "$file" "$saved/after" "$expected") || exit 1
  done <"$input"
}
# A file that another program has changed since is not overwritten.
restore_configuration() {
  for saved in "$previous"/*; do
    [ -s "$saved/path" ] || continue
    IFS= read -r file <"$saved/path"
    if ! present_content "$file" | cmp -s -- - "$saved/after"; then
      [ ! -e "$saved/before" ] || present_content "$file" | cmp -s -- - "$saved/before" ||
        fail refused "$file was changed by another program"
    elif [ -e "$saved/before" ]; then
      replace_config_file "$file" "$saved/before" '' || exit 1
    else
      try rm -f -- "$file"
    fi
  done
}
# Restores the previous files, restarts etcd, and fails with the reason $1.
roll_back() {
  [ -d "$previous" ] || fail refused "$1. This run changed no file, so there is nothing to restore"
  problem=$(capture_error restore_configuration) ||
    fail refused "$1. Failed to restore the previous configuration from $previous: $problem"
  rm -rf -- "$previous"
  restart_and_watch || fail refused "$1. The previous configuration was restored, but etcd does not start with it either"
  fail refused "$1. The previous configuration was restored, and etcd is running again"
}
op_reconfigure() {
  previous=$keep/settings-$change_id
  if ! problem=$(capture_error write_configuration); then
    capture_error restore_configuration >/dev/null && rm -rf -- "$previous"
    fail refused "$problem"
  fi
  restart_and_watch || roll_back "etcd did not start with the new settings${trouble:+: $trouble}"
}
op_restore_configuration() {
  previous=$keep/settings-$change_id
  roll_back "$reason"
}
