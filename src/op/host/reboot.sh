# A request that arrives after the host has booted is ignored: it would cause a second restart.
op_reboot() {
  [ "$(cat /proc/sys/kernel/random/boot_id)" = "$boot" ] || return 0
  sync
  said=$(systemctl reboot 2>&1) && return 0
  # The shutdown can close systemctl's connection before the reply arrives.
  [ "$(systemctl is-system-running 2>/dev/null)" = stopping ] || fail refused "systemctl reboot: $said"
}
