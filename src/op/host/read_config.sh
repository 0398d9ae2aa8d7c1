# The files with etcd's settings, byte for byte; etcdops interprets them.
source_file() {
  [ -n "$2" ] || return 0
  there=no; [ ! -e "$2" ] || there=yes
  { printf '%s\n%s\n%s\n%s\n' "$1" "$there" "$2" "$(readlink -f -- "$2")"; [ ! -f "$2" ] || head -c 1048577 -- "$2"; } | pute source
}
op_read_config() {
  binary=; pid=; text=; files=; maker=; runs_as=
  facts
  find_program
  case $text in *ETCD_CONFIG_FILE*) put versions "$(as_etcd "$binary" --version 2>/dev/null | head -n 1)" ;; esac
  config_files
  sources
  printf '%s\n' "$text" | candidates CONFIG_FILE config-file | while IFS= read -r f; do source_file etcd-file "$f"; done
}
