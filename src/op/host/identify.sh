# Finds the etcd servers on the host, and the unit or container that runs each one. etcdops decides by their ports which one is the member.
# Sets $cgroup to the control groups of process $1 (v2, and systemd's of v1), relative to $top_cgroup.
read_cgroup() {
  cgroup=
  while IFS=: read -r _ controllers path; do
    case $controllers in '' | name=systemd) cgroup="$cgroup ${path#"$top_cgroup"}" ;; esac
  done <"/proc/$1/cgroup"
}
# Sets $owner to the system service that contains process $1. Services that start arbitrary commands do not count.
find_unit() {
  owner=
  read_cgroup "$1"
  [ -d /run/systemd/system ] || return 1
  for path in $cgroup; do
    case $path/ in */user@*.service/*) continue ;; *.service/*) path=$path/; path=${path%.service/*} ;; *) continue ;; esac
    case ${path##*/} in
      ssh | sshd | ssh@* | sshd@* | cron | crond | atd | *getty@* | rc-local | cloud-* | docker | containerd | podman | podman-restart | snap.docker.*) ;;
      *) owner=${path##*/}; return 0 ;;
    esac
  done
  return 1
}
# Whether the unit $owner exists for process $1. Stopping a supervisor such as supervisord or Nomad would stop other programs too.
is_dedicated() {
  case $owner in *etcd*) return 0 ;; esac
  main=$(systemctl show "$owner.service" -p MainPID --value)
  [ "$main" != "$1" ] || return 0
  case $(readlink "/proc/$main/exe") in */sh | */dash | */bash | */busybox) return 0 ;; esac
  case $(systemctl show "$owner.service" -p ExecStart; command_of "$main") in *etcd*) return 0 ;; esac
  return 1
}
command_of() { printf ' '; tr '\0\n' '  ' <"/proc/$1/cmdline"; }
# Sets $monitor to the process that supervises the container of process $1, and $box_id and $box_engine.
find_monitor() {
  monitor=$1
  while [ "${monitor:-0}" -gt 1 ]; do
    read -r comm <"/proc/$monitor/comm" || break
    case $comm in
      conmon) box_engine=podman ;;
      containerd-shim* | docker-containe*) case $(command_of "$monitor") in *moby* | *docker*) box_engine=docker ;; *) box_engine=nerdctl ;; esac ;;
      *) read -r status <"/proc/$monitor/stat" || break; status=${status##*) }; status=${status#* }; monitor=${status%% *}; continue ;;
    esac
    box_id=$(command_of "$monitor" | grep -oE '[ /][0-9a-f]{64} ' | head -n 1 | tr -d ' /')
    return 0
  done
  return 1
}
# Reads the name, image, compose directory, command and published ports of the container $box_id.
ask_engine() {
  # shellcheck disable=SC2016 # a Go template
  format='{{println .Name}}{{println .Config.Image}}{{with index .Config.Labels "com.docker.compose.project.working_dir"}}{{.}}{{end}}
{{range $port := .NetworkSettings.Ports}}{{range $port}}{{.HostIp}}:{{.HostPort}} {{end}}{{end}}
{{range .Config.Cmd}}{{.}} {{end}}'
  [ "$box_engine" != podman ] || format=$(printf '%s' "$format" | sed s/HostIp/HostIP/)
  { read -r box; read -r image; read -r project; read -r published; read -r arguments; } <<END
$(timeout 5 "$box_engine" inspect --type container -f "$format" "$box_id")
END
  box=${box#/}
  [ -n "$box" ]
}
# Whether process $1 is a client of the engine that has started the container and waits for it.
is_client() {
  words=$(command_of "$1")
  case $words in
    *' run '*)
      case $words in *" $image "*) ;; *) return 1 ;; esac
      case "${words%%" $image "*} " in
        *" --name $box "* | *" --name=$box "*) return 0 ;;
        *' --name '* | *' --name='*) return 1 ;;
      esac
      case ${words#*" $image "} in '' | "$arguments"*) return 0 ;; esac ;;
    *' exec '*) ;;
    *' start '* | *' attach '* | *' wait '*) case $words in *" $box "*) return 0 ;; esac ;;
    *compose*' up '*) [ -z "$project" ] || case "$words$(readlink "/proc/$1/cwd")/" in *" $project"[/\ ]*) return 0 ;; esac ;;
  esac
  return 1
}
# Sets $owner to the unit that has started the container. docker runs it outside the unit's control group.
find_starter() {
  find_unit "$monitor" && is_dedicated "$monitor" && return 0
  find_processes docker podman nerdctl docker-compose
  for client in $processes; do
    is_client "$client" && find_unit "$client" && is_dedicated "$client" && return 0
  done
  # The unit may have started it in the background.
  for owner in $(other_units | cut -d' ' -f1); do
    case $(systemctl is-active "$owner.service") in inactive | failed | unknown) continue ;; esac
    { systemctl show "$owner.service" -p ExecStartPre -p ExecStart -p Environment; unit_commands "$owner"; } |
      grep -qiE "(name[= ]|start( -[a-z-]+)* )[\"']?$box([\"' ;]|\$)" && return 0
  done
  owner=
  return 1
}
# Sets $processes to the PIDs of the processes whose name matches one of the patterns $@.
find_processes() {
  processes=
  for process in /proc/[0-9]*; do
    IFS= read -r comm <"$process/comm" || continue
    for pattern; do
      # shellcheck disable=SC2254 # a pattern
      case $comm in $pattern) processes="$processes ${process#/proc/}" ;; esac
    done
  done 2>/dev/null
}
# Prints what runs the container of the server.
describe_container() {
  box='' image='' project='' published='' arguments=''
  if ! ask_engine; then
    find_unit "$monitor" && is_dedicated "$monitor" && echo "unit $owner"
  elif find_starter; then
    echo "unit $owner"
  elif [ "$box_engine" != nerdctl ]; then
    echo "container $box"
  fi
  echo "published $published"
  # An active unit that uses an engine may start its container in a way that is not recognized.
  case $state in '' | inactive | failed) return 0 ;; esac
  [ -z "$owner$project$own_serves" ] && [ -n "$fragment" ] || return 0
  case $text in *"$box_engine "*) echo own ;; esac
}
print_if_listening() { ! is_listening "$1" || echo "socket $inode"; }
# Prints the facts of the server with process $1.
describe_server() {
  echo "pid $1"
  each_line print_if_listening "$(find "/proc/$1/fd" -maxdepth 1 -lname 'socket:*' -printf '%l\n')"
  if [ "$1" = "$server" ]; then
    echo own
    [ -z "$fragment" ] || return 0
  fi
  case $(command_of "$1") in */var/lib/rancher/rke2/* | *[/\ ]k3s[\ -]server*) echo k3s; return 0 ;; esac
  read_cgroup "$1"
  case $cgroup in *kubepods*) echo pod; return 0 ;; */etcdops-*.service*) echo temporary; return 0 ;; esac
  if find_monitor "$1"; then
    describe_container
  elif find_unit "$1" && is_dedicated "$1"; then
    echo "unit $owner"
  fi
}
unit_dirs='/etc/systemd/system /run/systemd/system /run/systemd/transient /run/systemd/generator /run/systemd/generator.late
/usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system'
# Prints the start commands of unit $1, and the scripts that they name, with continued lines joined.
unit_commands() {
  case $1 in *@?*) template=${1%%@*}@ ;; *) template=$1 ;; esac
  starts=$(for d in $unit_dirs; do cat "$d/$template.service" "$d/$1.service.d"/*.conf; done | joined | sed -n 's/^ExecStart=[-+@!:]*//p')
  printf '%s\n' "$starts"
  printf '%s\n' "$starts" | cut -d' ' -f1,2 | tr ' ' '\n' | sort -u | while read -r f; do
    case $f in /*) [ ! -f "$f" ] || [ "$(head -c 2 "$f")" != '#!' ] || head -c 65536 "$f" | joined ;; esac
  done
}
joined() { sed -e '/^[[:space:]]*#/d' -e :a -e '/\\$/ { N; s/\\\n/ /; ta' -e '}'; }
starts_etcd() {
  unit_commands "$1" | grep -vE 'etcd(ctl|utl|ops)( |$)| (grpc-proxy|gateway) ' |
    grep -qE '(^[[:space:]]*|exec |-c .)([^ =]*/)?etcd( |$|")|(docker|podman|nerdctl) (.* )?(run|start) .*etcd'
}
is_wanted() {
  for f in /etc/systemd/system/*.wants/"$1.service" /run/systemd/generator/*.wants/"$1.service"; do [ ! -L "$f" ] || return 0; done
  return 1
}
# Prints the other units that would start an etcd server, each followed by `enabled` if it starts at boot.
other_units() {
  set --
  for d in $unit_dirs; do set -- "$@" "$d"/*.service; done
  listed=" $unit "
  # shellcheck disable=SC2013 # the name of a unit has no blanks
  for file in $(grep -lsE 'etcd([^o]|$)' "$@"); do
    name=${file##*/}; name=${name%.service}
    case $listed in *" $name "*) continue ;; esac
    listed="$listed$name "
    case $name in
      etcdops*) continue ;;
      *@) set -- /etc/systemd/system/*.wants/"$name"?*.service; [ -L "$1" ] || continue ;;
      # An alias is a link to a unit with another name.
      *) [ ! -L "$file" ] || case $(readlink "$file") in */"$name.service") ;; *) continue ;; esac; set -- "$file" ;;
    esac
    for name; do
      name=${name##*/}; name=${name%.service}
      if [ "$name" = "$unit" ] || ! starts_etcd "$name"; then continue; fi
      if is_wanted "$name"; then echo "$name enabled"; else echo "$name"; fi
    done
  done
}
# Prints the containers with an image of etcd. An engine that is not running is not started for this.
other_containers() {
  for e in docker podman; do
    case $e in docker) [ -n "$(pids_named dockerd)" ] ;; podman) [ -d /var/lib/containers/storage ] ;; esac || continue
    timeout 5 "$e" ps -a --format '{{.Names}} {{.Image}}' | awk '$1 !~ /^k8s_/ && $2 ~ /(^|\/)etcd[^\/]*$/ { print $1 }'
  done
}
# Reports what else could start the member, because the service has no server.
other_services() {
  names=
  for d in $unit_dirs; do
    for f in "$d"/*.service; do
      if [ -f "$f" ]; then names="$names ${f##*/}"; elif [ -c "$f" ]; then names="$names -${f##*/}"; fi
    done
  done
  put unit_names "$names"
  put other_units "$(other_units)"
  # The engines are slow to answer, so they are queried only if nothing runs and the service is missing or disabled.
  [ -z "$servers" ] || return 0
  case $text in
    '') ;;
    *'docker '* | *'podman '*) return 0 ;;
    *) case ${shown:-} in *UnitFileState=disabled*) ;; *) return 0 ;; esac ;;
  esac
  put other_containers "$(other_containers)"
}
# Sets $servers to the processes with a database in these directories of /proc. A proxy in front of etcd has none.
find_servers() {
  servers=
  # shellcheck disable=SC2044 # these paths have no blanks
  for f in $(find "$@" -maxdepth 1 -lname '*/member/snap/db*' -printf '%h\n'); do
    f=${f#/proc/}; f=${f%/fd}
    case $servers in *" $f "*) ;; *) servers="$servers $f " ;; esac
  done
}
# Call this in a subshell, after `start_needs` has set $server.
identify_service() {
  [ -n "$init" ] || return 0
  top_cgroup='' own_serves=''
  [ -n "$fragment" ] || unit=
  read_cgroup 1
  case $cgroup in */init.scope) top_cgroup=${cgroup##* }; top_cgroup=${top_cgroup%/init.scope} ;; esac
  # Usually the service has the only server, and a search of all processes is not needed.
  if [ -n "$server" ]; then
    find_processes 'etcd*'
    set --
    for p in $server $processes; do set -- "$@" "/proc/$p/fd"; done
    find_servers "$@"
    case $servers in *" $server "*) own_serves=yes ;; esac
  fi
  if [ -z "$own_serves" ]; then
    find_servers /proc/[0-9]*/fd
    other_services
  fi
  for p in $servers; do put server "$(describe_server "$p")"; done
}
