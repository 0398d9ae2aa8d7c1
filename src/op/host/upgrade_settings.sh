# shellcheck shell=sh disable=SC2030,SC2031,SC2034,SC2154
# Validates, changes and restores etcd's settings during an upgrade. Everything that a rollback needs is in $old.

# The flags of the first attempt stay in force. A later attempt may find the new binary installed, and cannot tell what the old one used.
keep_flags() {
  if [ ! -s "$old/flags" ]; then
    printf '%s\n' "$flags" >"$old/flags" || fail disk-full "cannot write $old/flags"
  fi
  flags=$(cat "$old/flags")
}
# Checks the flags against the etcd that the arguments run. Sets $rejected to a message, which is empty if all are accepted. Fails if the command
# does not run etcd.
find_rejected() {
  report=$(probe_flags "$flags" "$@")
  case $report in
    'etcd Version:'*) ;;
    *) return 1 ;;
  esac
  rejected=$(printf '%s\n' "$report" | awk -F'\t' 'NF > 1 { printf "%s%s", separator, $1; separator = ", " }')
  if [ -n "$rejected" ]; then
    rejected="etcd $version does not support these settings: $rejected. Remove or replace them"
  fi
}
# Extracts etcd from the package to $1. Installing the package may restart etcd, which would be too late for the check.
extract_from_package() (
  package=$(packages | tr ' ' '\n' | awk -F= -v name="$what" '$1 == name')
  mkdir "$old/package" && cd "$old/package" || exit 1
  apt-get download "$package" && dpkg-deb --fsys-tarfile ./*.deb | tar -xO ".$binary" >"$1" && chmod 755 "$1"
)
# Sets $is_checked if the new binary is available before its installation.
check_before_install() {
  case $way in
    programs) candidate=$what/etcd-$version ;;
    package)
      candidate=$old/package/etcd
      extract_from_package "$candidate" >/dev/null 2>&1 </dev/null
      ;;
    *) return 0 ;;
  esac
  rejected=
  if [ -s "$candidate" ] && make_runnable "$candidate" && find_rejected run_unprivileged "$runnable"; then
    is_checked=yes
  fi
  rm -rf -- "$old/package"
  [ -z "$rejected" ] || failed_install "$rejected"
}
check_after_install() {
  find_rejected as_etcd "$binary" || failed_install "etcd $version does not run on this host: $report"
  [ -n "$rejected" ] || return 0
  # The member may already have raised the cluster version, and the previous binary would not start.
  if runs_installed && [ "$(show ActiveState)" = active ]; then
    clear_up
    fail refused "$rejected. The installation has already restarted etcd, which now runs without them"
  fi
  failed_install "$rejected"
}
# Replaces the file $1 with the content of $2, if its digest is $3. Mode and owner stay.
replace_settings_file() (
  path=$1
  input=$2
  was=$3
  mode=
  owner=
  ends=
  op_write </dev/null
)
# Each line of $input has the expected digest, the new content and the path of one file.
write_settings() {
  [ -s "${input:-}" ] || return 0
  while read -r expected content file; do
    saved=$old/settings/$(printf '%s' "$file" | tr / +)
    private_dir "$saved"
    printf '%s' "${content#:}" | base64 -d >"$saved/after" || fail disk-full "cannot write $saved/after"
    if [ ! -s "$saved/path" ]; then
      [ ! -e "$file" ] || try cp -- "$file" "$saved/before"
      printf '%s\n' "$file" >"$saved/path" || fail disk-full "cannot write $saved/path"
    fi
    try sync -- "$saved"/* "$saved"
    replace_settings_file "$file" "$saved/after" "$expected" || exit 1
  done <"$input"
  reload
}
# Restores each file that still has the content that the upgrade wrote.
restore_settings() {
  [ -d "$old/settings" ] || return 0
  for saved in "$old"/settings/*; do
    [ -s "$saved/path" ] || continue
    IFS= read -r file <"$saved/path"
    cmp -s -- "$file" "$saved/after" || continue
    if [ -e "$saved/before" ]; then
      replace_settings_file "$file" "$saved/before" "$(digest "$saved/after")" || exit 1
    else
      try rm -f -- "$file"
    fi
  done
  reload
}
