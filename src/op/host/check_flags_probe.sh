# shellcheck shell=sh
# Usage: probe_flags FLAGS COMMAND...
# FLAGS has one flag per line. COMMAND runs etcd. Prints the version line of etcd, then each rejected flag with a tab and the reason. If etcd does
# not run, prints only the error.
probe_flags() (
  probed=$1
  shift
  output=$("$@" --version 2>&1 </dev/null)
  if ! printf '%s\n' "$output" | grep '^etcd Version:'; then
    printf '%s\n' "$output" | head -n 1
    return 0
  fi
  printf '%s\n' "$probed" | while IFS= read -r flag; do
    case $flag in
      '') continue ;;
      *=*) argument=$flag ;;
      *) argument=$flag= ;;
    esac
    # The last --version keeps etcd from starting, whatever the flag is. The first one is for wrappers that read only their first argument.
    if output=$("$@" --version "$argument" --version 2>&1 </dev/null); then
      continue
    fi
    reason=$(printf '%s\n' "$output" | head -n 1)
    # A flag that rejects the empty value exists.
    if [ "$argument" != "$flag" ] && [ "${reason#invalid }" != "$reason" ]; then
      continue
    fi
    printf '%s\t%s\n' "$flag" "$reason"
  done
)
