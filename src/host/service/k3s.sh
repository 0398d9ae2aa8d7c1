# etcd as a part of k3s, which runs it in its own process, or of rke2, whose kubelet runs it in a pod. Nothing is changed here.
distribution=k3s service=k3s
[ ! -d /var/lib/rancher/rke2/server/db/etcd ] || distribution=rke2 service=rke2-server
etcd_settings=/var/lib/rancher/$distribution/server/db/etcd/config
theirs() { fail unsupported "etcd is a part of $distribution here, which starts, stops and configures it: systemctl status $service"; }
op_start() { theirs; }
op_stop() { theirs; }
op_restart() { theirs; }
op_fence() { theirs; }
fenced() { return 1; }
op_override() { theirs; }
op_drop_override() { :; }
op_reload() { :; }
end_patience() { :; }
settings_files() { cat -- "$etcd_settings" 2>/dev/null; }
# Finds the etcd process of rke2. Other pods and other users may run an etcd of their own.
find_etcd() {
  pid=
  [ "$distribution" = rke2 ] || return 0
  for candidate in $(pids_named etcd); do
    tr '\0' '\n' 2>/dev/null <"/proc/$candidate/cmdline" | grep -qxF -e "--config-file=$etcd_settings" -e "$etcd_settings" || continue
    case $(process_uid "$candidate") in
      0 | "$(stat -L -c %u -- "${etcd_settings%/*}")") pid=$candidate ;;
    esac
  done
}
op_log() {
  set_most
  put zone "$(date +%z)"
  set -- -u "$service" --no-pager -o short-unix --no-hostname -n "$most"
  [ -z "$since" ] || set -- "$@" --since "-${since}s"
  journalctl -q "$@" 2>/dev/null | searched
  for f in /var/log/pods/kube-system_etcd-*/etcd/*.log; do
    [ ! -f "$f" ] || sed -E 's/^([^ ]+) std(out|err) [FP] /\1 /' "$f" | tail -n "$most" | searched
  done
  put kind k3s
}
op_leftovers() { left_behind; }
facts() {
  put kind k3s
  put unit "$service.service"
  put settings "$etcd_settings"
  text="--config-file=$etcd_settings"
  find_etcd
  put process "$pid"
  [ "$distribution" = rke2 ] || server=$(systemctl show "$service.service" -p MainPID --value 2>/dev/null)
  put invocation "$(systemctl show "$service.service" -p InvocationID --value 2>/dev/null)"
  if is_down; then journal_since_start "$service" | pute log; else put active yes; fi
}
find_program() { :; }
sources() { :; }
override_counts() { :; }
# The pod of rke2 keeps running while its service is stopped, and can exit while the service runs, so only the process counts there.
run_state() {
  if [ "$distribution" = k3s ]; then
    systemctl show "$service.service" -p ActiveState -p InvocationID --value 2>/dev/null || echo unknown
  elif ! is_down; then
    echo "active $pid"
  fi
}
is_down() {
  if [ "$distribution" = k3s ]; then
    ! systemctl -q is-active "$service.service" 2>/dev/null
  else
    find_etcd
    [ -z "$pid" ]
  fi
}
last_end() { :; }
