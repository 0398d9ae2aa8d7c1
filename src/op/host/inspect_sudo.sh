# Root needs no password for the list. A sudo that refuses it prints nothing here.
op_inspect_sudo() {
  [ -z "$login" ] || put rules "$(timeout 5 sudo -n -l -U "$login" 2>/dev/null)"
}
