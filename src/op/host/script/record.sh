# Marker and journal copy: bookkeeping of runs, done in place.
guarded() {
  umask 077
  private_dir "$root"
  # If `exec` cannot open it, the shell ends without a message.
  create_file "$root/.lock"
  exec 9>>"$root/.lock"
  flock -w 5 9 || fail refused "$root/.lock is held by another process"
  find_marker
}
holder() { holder=; [ ! -s "$marker" ] || IFS= read -r holder <"$marker"; }
ours() { holder; case $holder in *"\"run\":\"$run\""*) ;; *) return 1 ;; esac; }
# Whether another process than the one that asks holds the marker, even one of the same run.
anothers() { [ -n "$life" ] && [ -s "$marker" ] && { holder; case $holder in *"$life"*) return 1 ;; esac; }; }
journal=$root/$run/journal
