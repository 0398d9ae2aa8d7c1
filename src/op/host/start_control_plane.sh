op_start_control_plane() {
  find_control_plane
  systemctl stop "$plane_watch" 2>/dev/null
  if plane_is_held || { [ "$fresh" = yes ] && [ "$(cat "$plane_started" 2>/dev/null)" != "$run" ]; }; then
    # A process that runs now may have cached data from before the recovery.
    end_plane || fail refused "processes of the control plane survived SIGKILL: $(plane_pids | paste -s -d' ')"
    try return_manifests
    restart_kubelet
    try mkdir -p -- "${plane_started%/*}"
    printf '%s\n' "$run" >"$plane_started" || fail disk-full "cannot write $plane_started"
  elif [ "$fresh" = yes ]; then
    within 3 plane_is_up || restart_kubelet
  else
    return 0
  fi
  # The caller reports a pod that does not start.
  within 15 plane_is_up
  return 0
}
