# kubelet and its static pods.
# Reads the flags of the running kubelet that name its directories.
read_kubelet_flags() {
  while IFS='=' read -r kubelet_key kubelet_value; do
    case $kubelet_key in
      pod-manifest-path) manifest_path_flag=$kubelet_value ;;
      config) kubelet_config=$kubelet_value ;;
      config-dir) kubelet_drop_ins=$kubelet_value ;;
      root-dir) kubelet_root=$kubelet_value ;;
      cert-dir) kubelet_certificate=$kubelet_value/kubelet-client-current.pem ;;
    esac
  done <<END
$(tr '\0' '\n' <"/proc/$kubelet/cmdline" | awk 'sub(/^--?/, "") { flag = $0; if (/=/) { print; flag = "" }; next } flag != "" { print flag "=" $0; flag = "" }')
END
}
# Prints `KEY=VALUE` for the directories in the YAML or JSON configuration file $1.
print_kubelet_settings() {
  awk '{ sub(/(^|[ \t])#.*/, ""); gsub(/["'\''\r]/, "")
    while (match($0, /(staticPodPath|podLogsDir) *: *[^ ,}]+/)) { found = substr($0, RSTART, RLENGTH); $0 = substr($0, RSTART + RLENGTH); sub(/ *: */, "=", found); print found }
  }' "$1" 2>/dev/null
}
# Reads kubelet's configuration file, and then its drop-ins in the order in which they override it.
read_kubelet_config() {
  while IFS='=' read -r kubelet_key kubelet_value; do
    case $kubelet_value in /*) ;; *) kubelet_value=${kubelet_config%/*}/$kubelet_value ;; esac
    case $kubelet_key in staticPodPath) manifests=$kubelet_value ;; podLogsDir) pod_logs_dir=${kubelet_value%/} ;; esac
  done <<END
$(print_kubelet_settings "$kubelet_config"
  [ -z "$kubelet_drop_ins" ] || find "$kubelet_drop_ins/" -name '*.conf' ! -type d 2>/dev/null | sort | while IFS= read -r f; do print_kubelet_settings "$f"; done)
END
}
# Sets $kubelet to its PID, the variables for its directories, and $aside to the directory for the manifests that etcdops has moved.
find_kubelet() {
  manifests=/etc/kubernetes/manifests pod_logs_dir=/var/log/pods kubelet_root=/var/lib/kubelet manifest_path_flag='' kubelet_drop_ins=''
  kubelet_config=/var/lib/kubelet/config.yaml kubelet_certificate=/var/lib/kubelet/pki/kubelet-client-current.pem
  # Its flags decide which manifests root reads and moves.
  kubelet=
  for candidate in $(pids_named kubelet); do
    [ -n "$kubelet" ] || [ "$(process_uid "$candidate")" != 0 ] || kubelet=$candidate
  done
  [ -z "$kubelet" ] || read_kubelet_flags
  read_kubelet_config
  manifests=${manifest_path_flag:-$manifests}
  manifests=${manifests%/}
  aside=$manifests.etcdops
  # $aside must be on the same file system, so that moving a manifest is a rename and never leaves half a file.
  [ "$(stat -c '%d %m' -- "$manifests" 2>/dev/null)" = "$(stat -c '%d %m' -- "${manifests%/*}/" 2>/dev/null)" ] || aside=$manifests/.etcdops
}
# Prints those of the files $2... whose command is the binary $1, which may be an extended regular expression.
manifests_of() {
  binary_pattern='^[[:space:]]*(-[[:space:]]+|(- )?"?command"?:[[:space:]]*\[[[:space:]]*)?["'\'']?(/[^"'\'' ]*/)?('$1')["'\'']?[[:space:]]*([],#].*)?$'
  shift
  grep -slE "$binary_pattern" -- "$@"
}
# Prints the value of flag $1 in manifest $2.
manifest_flag() { sed -n 's/^[^#]*--'"$1"'=\([^"'\'' ]*\).*/\1/p' "$2" | tail -n 1; }
# Reports the etcd endpoints of an API server that is a static pod, also while etcdops holds its manifest.
api_server_facts() {
  [ "$init" = systemd ] || return 0
  # The script of a static pod has searched already.
  [ -n "${aside:-}" ] || find_kubelet
  [ -n "$kubelet" ] || return 0
  api_manifest=$(manifests_of kube-apiserver "$manifests"/* "$aside"/control-plane/*)
  api_manifest=${api_manifest%%"$nl"*}
  [ -n "$api_manifest" ] || return 0
  put api_server_manifest "$api_manifest"
  put api_server_endpoints "$(manifest_flag etcd-servers "$api_manifest")"
}
# Whether process $1 belongs to a static pod of this host's kubelet. Only their UIDs have no dashes.
in_static_pod() {
  pod_uid=$(sed -n 's/.*kubepods.*pod\([0-9a-f]\{32\}\).*/\1/p' "/proc/$1/cgroup" 2>/dev/null | head -n 1)
  [ -n "$pod_uid" ] || return 1
  for pod_dir in "$pod_logs_dir"/*_"$pod_uid"; do [ ! -d "$pod_dir" ] || return 0; done
  return 1
}
# Whether any pod runs the binary $1. The kernel keeps 15 characters of a process's name.
pod_runs() {
  for candidate in $(pids_named "$(printf '%.15s' "$1")"); do ! grep -sq kubepods "/proc/$candidate/cgroup" || return 0; done
  return 1
}
# Runs the command $2... until it succeeds, for about $1 seconds.
within() {
  within_end=$(($(date +%s) + $1))
  shift
  until "$@"; do
    [ "$(date +%s)" -le "$within_end" ] || return 1
    sleep 0.1
  done
}
kubelet_is_up() { grep -sqx kubelet "/proc/$(systemctl show kubelet.service -p MainPID --value)/comm"; }
# A new kubelet has no restart back-off and no pending request to an API server, and it reads the manifests again. Containers keep running.
restart_kubelet() {
  systemctl -q is-active kubelet.service 2>/dev/null || return 0
  # kubelet keeps running with an expired certificate, but does not start with one.
  kubelet_certificate=${kubelet_certificate:-$(find_kubelet; echo "$kubelet_certificate")}
  if [ -e "$kubelet_certificate" ] && command -v openssl >/dev/null; then
    openssl x509 -noout -checkend 60 -in "$kubelet_certificate" >/dev/null 2>&1 || return 0
  fi
  systemctl reset-failed kubelet.service 2>/dev/null
  # The unit that restores etcd's manifest at boot is a dependency of kubelet, and must not run now.
  systemctl restart --job-mode=ignore-dependencies kubelet.service >/dev/null 2>&1
  within 5 kubelet_is_up
  return 0
}
# Prints the last error of the running kubelet about the static pod named $1.
kubelet_error() {
  [ -n "$kubelet" ] || return 0
  timeout 3 journalctl -q -b --no-pager -o cat --since -6min -n 2000 "_PID=$kubelet" 2>/dev/null |
    grep '^E[0-9]' | grep -vF 'No need to create a mirror pod' | grep -F "/$1-" | tail -n 1 | cut -c1-2000
}
