# Samples the etcd process for $centiseconds: CPU, threads, connections, and other writers on its file system.
# $client_port and $peer_ports select the connections. It needs the functions of the service and of the inspection.
# Sets $pid to the process that serves etcd's requests. The main process of a unit may be a script around it.
find_sampled() {
  binary='' pid='' text='' server=''
  facts >/dev/null
  [ "${pid:-0}" != 0 ] || pid=$server
  ! grep -sqE '^(etcd|k3s)' "/proc/${pid:-0}/comm" || return 0
  for candidate in $(pids_named etcd); do
    ancestor=$candidate
    while [ "${ancestor:-0}" -gt 1 ]; do
      [ "$ancestor" != "$pid" ] || { pid=$candidate; return 0; }
      ancestor=$(awk '$1 == "PPid:" { print $2 }' "/proc/$ancestor/status" 2>/dev/null)
    done
  done
  [ -d "/proc/${pid:-0}" ] || fail missing "etcd is not running in its service"
}
# Sets $clock to the centiseconds since the boot.
read_clock() {
  read -r clock _ </proc/uptime
  clock=${clock%.*}${clock#*.}
}
# Prints the periods and the throttled periods of each control group that can limit the CPU of etcd.
throttling() {
  while IFS=: read -r _ controllers group; do
    case ,$controllers, in
      *,cpu,*) mount=/sys/fs/cgroup/$controllers ;;
      ,,) mount=/sys/fs/cgroup ;;
      *) continue ;;
    esac
    while [ -n "${group#/}" ]; do
      awk '$1 == "nr_periods" { all = $2 } $1 == "nr_throttled" { print all, $2 }' "$mount$group/cpu.stat" 2>/dev/null
      group=${group%/*}
    done
  done <"/proc/$pid/cgroup"
}
counters() {
  read_clock
  put clock "$clock"
  put waited "$(cat "/proc/$pid"/task/*/schedstat 2>/dev/null | awk '{ sum += $2 } END { if (NR) printf "%.0f", sum }')"
  put throttling "$(throttling 2>/dev/null)"
  put cpu "$(head -n 1 /proc/stat)"
  written=$(grep -s '^write_bytes' /proc/[0-9]*/io)
}
# Prints the state of each thread and each connection, three times a second.
rounds() {
  set --
  [ "$(readlink "/proc/$pid/ns/net")" = "$(readlink /proc/self/ns/net)" ] || set -- nsenter --target "$pid" --net
  end=$((clock + centiseconds))
  # Listing many connections is expensive, so they are then listed only in the first and the last round.
  many=$(awk '$1 == "TCP:" && $3 > 1000 { print "yes" }' "/proc/$pid/net/sockstat")
  # The JSON gateway passes requests on through a connection from etcd to itself, which is not a client.
  "$@" ss -tnp "dport = :$client_port" | awk -v owner="pid=$pid," 'index($0, owner) { print "own", $4 }'
  skip=
  while :; do
    echo round
    cat "/proc/$pid"/task/*/stat
    if [ -z "$skip" ] || [ "$clock" -ge "$end" ]; then "$@" ss -tin && echo listed; fi
    [ "$clock" -lt "$end" ] || break
    skip=$many
    sleep 0.3
    read_clock
  done
}
# Reduces the rounds to a `threads` line, and one `client` or `peer` line for each remote address.
summarize() {
  LC_ALL=C awk -v client="$client_port" -v peers=" $peer_ports " '
    function port(place) { sub(/.*:/, "", place); return place }
    function address(place) { sub(/:[0-9]+$/, "", place); gsub(/[][]/, "", place); sub(/^::ffff:/, "", place); return place }
    function field(name,    text) {
      if (!match($0, " " name ":[0-9./]+")) return 0
      text = substr($0, RSTART + length(name) + 2, RLENGTH - length(name) - 2)
      if (name == "retrans") sub(/.*\//, "", text)
      return text + 0
    }
    function grown(connection, name) { return last[connection, name] - first[connection, name] }
    BEGIN { split("bytes_acked bytes_received segs_out retrans", names, " ") }
    $1 == "own" { own[address($2), port($2)]; next }
    $0 == "round" { rounds++; next }
    $0 == "listed" { listed = rounds; next }
    /^[0-9]+ [(]/ {
      sub(/.*[)] /, "")
      if (counted[$1] != rounds) states[$1]++
      counted[$1] = rounds
      next
    }
    /^[A-Z]/ {
      side = $1 != "ESTAB" ? "" : port($4) == client ? "client" : index(peers, " " port($4) " ") || index(peers, " " port($5) " ") ? "peer" : ""
      if ((address($5), port($5)) in own) side = ""
      current = $4 " " $5
      if (side != "") { group[current] = side " " address($4) " " address($5); seen[current] = rounds }
      next
    }
    side != "" {
      for (i = 1; i <= 4; i++) {
        last[current, names[i]] = field(names[i])
        if (rounds == 1) first[current, names[i]] = last[current, names[i]]
      }
      rtt[current] = field("rtt")
    }
    END {
      print "threads", rounds, states["D"] + 0, states["T"] + 0
      if (listed) print "listed"
      for (c in group) {
        g = group[c]
        open[g] += seen[c] == listed
        for (i = 1; i <= 4; i++) sum[g, i] += grown(c, names[i])
        if (grown(c, "bytes_acked") > 0 && (!(g in fastest) || rtt[c] < fastest[g])) fastest[g] = rtt[c]
      }
      for (g in open) printf "%s %d %.0f %.0f %.0f %.0f %s\n", g, open[g], sum[g, 1], sum[g, 2], sum[g, 3], sum[g, 4], (g in fastest) ? fastest[g] : "-"
    }'
}
# The devices of the files whose descriptors are named. A file system that hangs must not hold up the sample.
devices() { timeout 1 stat -L -c %d -- "$@" 2>/dev/null; }
# Reports the processes that wrote the most between the counters $1 and $2, if they have a file open on the file system of the WAL.
other_writers() {
  wal=$(find "/proc/$pid/fd" -lname '*.wal' 2>/dev/null | head -n 1)
  device=$(devices "$wal") || return 0
  printf '%s\nlater\n%s\n' "$1" "$2" | awk -F'[/ ]' -v etcd="$pid" '
    $0 == "later" { later = 1; next }
    !later { before[$3] = $NF; next }
    $3 != etcd && $NF - before[$3] > 1048576 { printf "%.0f %s\n", $NF - before[$3], $3 }' | sort -rn | head -n 3 |
    while read -r bytes writer; do
      devices "/proc/$writer"/fd/* | grep -qx "$device" || continue
      printf '%s %s %s' "$writer" "$bytes" "$(cat "/proc/$writer/comm" 2>/dev/null)" | pute writer
    done
}
op_sample() {
  find_sampled
  counters
  earlier=$written
  rounds 2>/dev/null | summarize | pute rounds
  counters
  other_writers "$earlier" "$written"
  open_files "$pid"
}
