# Makes the host return the manifests by itself, at boot and if the run goes silent. This is done before any of them is moved.
arm_return() {
  systemctl stop "$plane_watch" 2>/dev/null
  private_dir "$root"
  {
    printf '%s\n' "$run" "$manifests" "$held" >"$plane_state" &&
      printf '%s' "$return_script" >"$plane_state.sh" &&
      printf '%s\n' '[Unit]' 'Description=Return the control plane manifests that etcdops has moved' Before=kubelet.service '' \
        '[Service]' Type=oneshot "ExecStart=/bin/sh $plane_state.sh boot" >"$plane_unit"
  } || fail disk-full "cannot write $plane_state or $plane_unit"
  try mkdir -p -- "${plane_wish%/*}"
  try ln -s -f -- "$plane_unit" "$plane_wish"
  sync -- "$plane_state" "$plane_state.sh" "$plane_unit" "$root" "${plane_unit%/*}" "${plane_wish%/*}"
  try systemd-run --quiet --collect --unit="$plane_watch" /bin/sh "$plane_state.sh" "$idle_minutes"
}
op_stop_control_plane() {
  find_control_plane
  rm -f -- "$plane_started"
  arm_return
  private_dir "$held"
  while IFS= read -r file; do
    [ -z "$file" ] || try mv -f -T -- "$file" "$held/${file##*/}"
  done <<END
$(plane_manifests)
END
  sync -- "$manifests" "$held"
  # A kubelet that was waiting for the API server may start a pod once more before it notices that the manifest is gone.
  for round in 1 2 3 4 5; do
    end_plane || fail refused "processes of the control plane survived SIGKILL: $(plane_pids | paste -s -d' ')"
    sleep 0.5
    ! plane_is_down || return 0
  done
  restart_kubelet
  end_plane || fail refused "kubelet keeps starting the control plane without its manifests: journalctl -u kubelet"
}
