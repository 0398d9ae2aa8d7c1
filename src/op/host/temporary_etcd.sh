# shellcheck shell=sh
is_elf() { [ -x "$1" ] && [ "$(head -c 4 -- "$1" 2>/dev/null | tail -c 3)" = ELF ]; }

# Prints the executable behind the file $1, if there is one. A script may drop the arguments that confine etcd, and
# start the real member.
find_executable() {
  if is_elf "$1"; then
    printf '%s' "$1"
    return
  fi

  head -c 65536 -- "$1" 2>/dev/null | grep -av '^[[:space:]]*#' | grep -aoE '/[A-Za-z0-9_./-]*/etcd[A-Za-z0-9_.-]*' |
    while IFS= read -r named; do
      case ${named##*/} in etcdctl* | etcdutl* | etcdops*) continue ;; esac
      if [ -f "$named" ] && is_elf "$named"; then
        printf '%s' "$named"
        break
      fi
    done
}

# Prints the bytes that a temporary etcd can use in the directory $1.
measure_scratch() {
  [ -w "$1" ] && blocks=$(stat -f -c '%a %S' -- "$1" 2>/dev/null) || blocks='0 0'
  echo $((${blocks% *} * ${blocks#* }))
}
