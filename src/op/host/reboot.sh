# A request that arrives after the host has booted is ignored: it would cause a second restart.
op_reboot() {
  [ "$(cat /proc/sys/kernel/random/boot_id)" = "$boot" ] || return 0
  sync
  try systemctl reboot
}
