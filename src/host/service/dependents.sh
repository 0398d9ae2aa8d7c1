# shellcheck shell=sh
# The units that depend on etcd's unit, such as Patroni with Requires=etcd.service. systemd passes a stop or a restart on to them, but not a start.
# A job that ignores requirements leaves them running. Only BindsTo= stops them in any case.
stopped_dependents=$ours/stopped-dependents
# Whether unit $1 runs, or is about to start.
unit_runs() {
  case $nl$(systemctl show -p ActiveState -p Job -- "$1" 2>/dev/null) in
    *"${nl}ActiveState=activ"* | *"${nl}ActiveState=reloading"*) ;;
    *"${nl}ActiveState=inactive"*"${nl}Job="[1-9]* | *"${nl}Job="[1-9]*"${nl}ActiveState=inactive"*) ;;
    *) return 1 ;;
  esac
}
# systemctl quotes a name that has a backslash, such as patroni@15\x2dmain.service.
show_units() { systemctl show --value "$@" 2>/dev/null | sed 's/"//g; s/\\\\/\\/g'; }
units_that_follow() { show_units -p RequiredBy -p RequisiteOf -p BoundBy -p ConsistsOf -- "$1"; }
# Prints the running units among the arguments, and those that would stop with them. Starting a target again would start other units too.
with_followers() {
  seen=" $unit.service "
  while [ $# != 0 ]; do
    one=$1
    shift
    case $seen in *" $one "*) continue ;; esac
    seen="$seen$one "
    case $one in *.target) continue ;; esac
    unit_runs "$one" || continue
    printf '%s\n' "$one"
    # shellcheck disable=SC2046  # Unit names have no blanks.
    set -- "$@" $(units_that_follow "$one")
  done
}
# shellcheck disable=SC2046
running_dependents() { with_followers $(units_that_follow "$unit.service"); }
# shellcheck disable=SC2046
bound_dependents() { with_followers $(show_units -p BoundBy -- "$unit.service"); }
# Records the units that the function $1 prints, for the next start of etcd. While etcd is not active, earlier ones still wait for that start.
record_dependents() {
  listed=$("$1")
  [ ! -e "$stopped_dependents" ] || [ "$(show ActiveState)" != active ] || rm -f "$stopped_dependents"
  [ -n "$listed" ] || return 0
  try mkdir -p "$ours"
  printf '%s\n' "$listed" >>"$stopped_dependents" || fail disk-full "cannot write $stopped_dependents"
}
# A unit that does not start must not keep etcd from starting. The verification of the run reports it.
start_dependents() {
  [ -e "$stopped_dependents" ] || return 0
  while read -r one; do systemctl start --no-block -- "$one" 2>/dev/null; done <"$stopped_dependents"
  return 0
}
# The recorded units that are not active.
waiting_dependents() {
  sort -u "$stopped_dependents" | while read -r one; do systemctl is-active --quiet -- "$one" || printf '%s\n' "$one"; done
}
# $shown has the properties of etcd's unit.
dependent_facts() {
  [ ! -e "$stopped_dependents" ] || put waiting_dependents "$(waiting_dependents)"
  case $shown in *RequiredBy=[!$nl]* | *RequisiteOf=[!$nl]* | *BoundBy=[!$nl]* | *ConsistsOf=[!$nl]*) ;; *) return 0 ;; esac
  put running_dependents "$(running_dependents)"
  put bound_dependents "$(bound_dependents)"
}
