# Prints the certificate, key and CA that the running etcd uses to connect to its peers, one per line.
peer_files() {
  { tr '\0' '\n' <"/proc/$pid/environ"; echo --; tr '\0' '\n' <"/proc/$pid/cmdline"; } 2>/dev/null |
    config=${etcd_settings:-} root=/proc/$pid awk '
      function inside(path) { return path == "" ? "" : ENVIRON["root"] (path ~ /^\// ? "/root" : "/cwd/") path }
      function assign(text, at) { at = index(text, "="); name = substr(text, 1, at - 1); value = substr(text, at + 1); return at }
      $0 == "--" { flags = 1; next }
      !flags { if (sub(/^ETCD_/, "") && assign($0)) { name = tolower(name); gsub(/_/, "-", name); set[name] = value }; next }
      sub(/^--?/, "") { if (assign($0)) { set[name] = value; open = "" } else open = $0; next }
      open != "" { set[open] = $0; open = "" }
      END {
        config = ENVIRON["config"] != "" ? ENVIRON["config"] : set["config-file"]
        # With a configuration file, etcd ignores flags and variables.
        if (config != "") for (name in set) set[name] = ""
        while (config != "" && (getline line <inside(config)) > 0) {
          if (line ~ /^[^ #]/) peer = line ~ /^peer-transport-security:/
          sub(/ #.*/, "", line); gsub(/^ +|["\047\r]| +$/, "", line)
          if (peer && sub(/: */, "=", line) && assign(line)) set["peer-" name] = value
        }
        own = set["peer-client-cert-file"] != "" ? "peer-client-" : "peer-"
        print inside(set[own "cert-file"]); print inside(set[own "key-file"]); print inside(set["peer-trusted-ca-file"])
      }'
}
# Sets $cert, $key and $ca. $files tells etcdops whether they are those of etcd.
find_peer_files() {
  { IFS= read -r cert; IFS= read -r key; IFS= read -r ca; } <<END
$(peer_files)
END
  # With auto-TLS, etcd verifies nothing.
  [ -n "$cert" ] || { ca=; return; }
  if [ -r "$cert" ] && [ -r "$key" ] && [ -r "${ca:-$cert}" ]; then files=own; else cert='' key='' ca=''; fi
}
# Sets $pinned if etcd runs in a container, which has its own names, and $resolved to the address of a name.
resolve_peer() {
  pinned='' resolved=$address
  case $address in *:*) return ;; *[!0-9.]*) ;; *) return ;; esac
  # shellcheck disable=SC3013 # dash, bash and busybox have -ef
  [ "/proc/$pid/root/etc/hosts" -ef /etc/hosts ] ||
    pinned=$(name=$address awk '{ sub(/#.*/, ""); for (i = 2; i <= NF; i++) if ($i == ENVIRON["name"]) { print $1; exit } }' "/proc/$pid/root/etc/hosts" 2>/dev/null)
  resolved=${pinned:-$(timeout 1 getent ahosts "$address" 2>/dev/null)}
  resolved=${resolved%% *}
  # The resolver of the host may be unreachable from the network of the container.
  [ -z "$enter" ] || pinned=$resolved
}
# After a successful probe: whether a request that is larger than a jumbo frame times out, while a small one still works.
drops_large_packets() (
  padding="X-Padding: $(printf %010000d 0)"
  "probe_by_$tool" "$longest"
  case $tool:$code:$out in *X-Etcd-Cluster-I*) return 1 ;; curl:28:* | bash:124:connected* | openssl:0:connected*'timed out') ;; *) return 1 ;; esac
  padding='' longest=1
  "probe_by_$tool" 1
  case $out in *X-Etcd-Cluster-I*) ;; *) return 1 ;; esac
)
# Prints one line: index of the URL, network, files, address, tool, exit status, output.
probe_url() {
  index=$1 scheme=$2 address=$3 port=$4
  [ "$scheme" = https ] || cert='' key='' ca=''
  resolve_peer
  probe_peer
  case $out in *X-Etcd-Cluster-I*) ! drops_large_packets || out='large request lost' ;; esac
  [ -n "$resolved" ] || [ ! -e "/proc/$pid/root/etc/resolv.conf" ] || cmp -s "/proc/$pid/root/etc/resolv.conf" /etc/resolv.conf || network=other
  # shellcheck disable=SC2086 # splitting joins the lines
  set -- $out
  printf '%s %s %s %s %s %s %.1500s\n' "$index" "$network" "$files" "${resolved:--}" "$tool" "$code" "$*"
}
probe_urls() {
  set -f
  network=same files=none enter='' cert='' key='' ca=''
  # Under a supervisor or a script, only the child process has etcd's settings.
  find_server >/dev/null
  pid=$server
  # shellcheck disable=SC3013 # dash, bash and busybox have -ef
  if [ -e "/proc/$pid/ns/net" ] && [ ! "/proc/$pid/ns/net" -ef /proc/self/ns/net ]; then
    if nsenter -t "$pid" -n true; then enter="nsenter -t $pid -n"; else network=other; fi
  fi
  case $peer_urls in *' https '*) find_peer_files ;; esac
  # shellcheck disable=SC2086 # four words for each URL
  set -- $peer_urls
  while [ $# -ge 4 ]; do probe_url "$@" & shift 4; done
}
# The inspection calls this as soon as it knows etcd's process, and continues while the connections are tested.
start_probes() { [ "${pid:-0}" = 0 ] || probe_urls >&4 2>/dev/null 6<&- 9>&- & }
op_inspect_with_links() {
  { links=$(op_inspect 4>&1 >&9); status=$?; } 9>&1
  put peer_links "$links"
  return "$status"
}
