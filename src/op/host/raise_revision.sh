# Commits one bbolt transaction. $sha256 is the digest of the input, and $metas that of the two meta pages it is based on.
op_patch_database() {
  stopped_for_good changed
  scratch=$(new_scratch) || fail disk-full 'no temporary directory'
  # shellcheck disable=SC2016 # expanded when the script exits
  at_end 'rm -rf -- "$scratch"'
  cat >"$scratch/patch" || fail disk-full "cannot write $scratch/patch"
  [ "$(digest "$scratch/patch")" = "$sha256" ] || fail lost 'only a part of the new pages arrived'
  open_in_place "$data/member/snap" db
  if [ "$(head -c "$((page_size * 2))" /proc/self/fd/6 | sha256sum | cut -d' ' -f1)" != "$metas" ]; then
    fail refused "$data/member/snap/db has changed since it was read: nothing was changed"
  fi
  set -- if="$scratch/patch" of=/proc/self/fd/6 bs="$page_size" conv=notrunc,fsync status=none
  try dd "$@" seek="$first_page" count="$page_count"
  try dd "$@" seek="$meta_page" skip="$page_count" count=1
}
