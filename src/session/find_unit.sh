# Prints the systemd unit that runs etcd, whatever it is called. $ports: those of its member, because other clusters may have an etcd on this host.
listens() {
  [ -n "$ports" ] || return 0
  open=$(ls -l "$1/fd" 2>/dev/null)
  for s in $(cat "$1/net/tcp" "$1/net/tcp6" 2>/dev/null | awk -v wanted="$hex" '$4 == "0A" { split($2, at, ":"); if (index(wanted, ":" at[2] ":")) print $10 }'); do
    case $open in *"socket:[$s]"*) return 0 ;; esac
  done
  return 1
}
hex=:$(for p in $ports; do printf '%04X:' "$p"; done)
found=$(for p in /proc/[0-9]*; do
  case $(readlink "$p/exe" 2>/dev/null) in
    */etcd) ! listens "$p" || sed -n 's|.*/\([^/]*\)\.service$|\1|p' "$p/cgroup" ;;
  esac
done | sort -u | head -n 1)
# If none runs, the first unit file that starts one.
if [ -z "$found" ] && [ "$stopped" = yes ]; then
  found=$(grep -lsE '^ExecStart=[^ ]*/etcd( |$)' /etc/systemd/system/*.service /usr/lib/systemd/system/*.service /lib/systemd/system/*.service |
    head -n 1)
  found=${found##*/}
fi
# In a container, that of the first unit file that starts one with etcd; its command is usually on several lines.
if [ -z "$found" ] && [ "$stopped" = yes ]; then
  found=$(grep -lsE '(podman|docker|nerdctl) ' /etc/systemd/system/*.service /run/systemd/generator/*.service /usr/lib/systemd/system/*.service |
    while IFS= read -r f; do
      sed -e :a -e '/\\$/ { N; s/\\\n//; ta' -e '}' "$f" | grep -qE '^ExecStart=.*(podman|docker|nerdctl) (.* )?run .*etcd' && { echo "${f##*/}"; break; }
    done)
fi
printf '%s\n' "${found%.service}"
