trouble() { put trouble "$1"; exit 0; }
called() { case $1 in "$cert") printf 'peer certificate %s' "$1" ;; "$key") printf 'peer key %s' "$1" ;; *) printf 'peer CA %s' "$1" ;; esac; }
first_closed() { "$@" sh -c 'for f; do [ -z "$f" ] || [ -r "$f" ] || { printf %s "$f"; exit; }; done' sh "$cert" "$key" "$ca"; }
# With `DynamicUser=` the user does not exist before the start; and the unit may add groups to those of the user.
still_closed() {
  own=$(id -G -- "$user" 2>/dev/null) || return 0
  more=; [ "$init" != systemd ] || more=$(systemctl show "$unit.service" -p Group -p SupplementaryGroups --value)
  first_closed setpriv --reuid="$user" --regid="${own%% *}" --groups="$(printf '%s\n' $own $more | paste -s -d,)" || printf %s "$cert"
}
all_usable() {
  [ "$way" != none ] || trouble "it sets neither peer-cert-file nor peer-auto-tls, and its peer URL is https"
  for f in "$cert" "$key" "$ca"; do [ -z "$f" ] || [ -f "$f" ] || trouble "its $(called "$f") does not exist"; done
  [ -n "$cert$key$ca" ] && [ -n "$user" ] && [ "$(id -u)" = 0 ] || return 0
  # Done in one command: changing the user takes longer than everything else.
  f=$(first_closed runuser -u "$user" --) || f=$cert
  [ -z "$f" ] || f=$(still_closed)
  [ -z "$f" ] || trouble "etcd's user $user cannot read its $(called "$f")"
}
