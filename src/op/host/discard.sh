# Removes only what this run has put into its own folder.
op_discard() {
  case $path in
    */../* | */..) fail refused "$path is not a plain path" ;;
    "$root/$run/files/"*) ;;
    *) fail refused "$path is not a file of this run" ;;
  esac
  try rm -f -- "$path" "$proof" "$path.etcdops-sha256" "$path.etcdops-part" "$path.etcdops-part.etcdops-sha256"
}
