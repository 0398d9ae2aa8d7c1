veil() {
  awk 'BEGIN { count = split(ENVIRON["veiled"], names, " ") }
    {
      for (n = 1; n <= count; n++) {
        value = ENVIRON[names[n]]; done = ""
        while (value != "" && (at = index($0, value))) { done = done substr($0, 1, at - 1) "****"; $0 = substr($0, at + length(value)) }
        $0 = done $0
      }
      print
    }'
}
# As root, or as the user who logged in.
as_asked() {
  if [ "$elevate" = yes ] || [ -z "$login" ] || [ "$(id -u)" != 0 ]; then "$@"; else runuser -u "$login" -- "$@"; fi
}
# A host that was frozen before stays frozen: only a freeze that $frozen records is ours to end. A freeze that two clusters on this host share
# ends when the last of them ends it.
frozen=$root/$cluster.frozen
frozen_for_another() {
  for other in "$root"/*.frozen; do [ "$other" = "$frozen" ] || [ ! -e "$other" ] || return 0; done
  return 1
}
reminder=etcdops-frozen-$cluster
