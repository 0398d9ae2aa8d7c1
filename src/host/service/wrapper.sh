# A script that starts etcd's container with `docker run` or `podman run`. This only finds the container and its files. etcdops interprets the script.
# Sets $start_script_path and $start_arguments if the command line $1 runs a script, directly or through its interpreter.
find_start_script() {
  start_arguments="$1 "
  while :; do
    start_script_path=${start_arguments%% *} start_arguments=${start_arguments#* }
    case $start_script_path in
      */env | sh | bash | */sh | */bash | */dash | */ash | */ksh | */zsh) ;;
      -*c) return 1 ;;
      -*) ;;
      *) break ;;
    esac
  done
  [ -f "$start_script_path" ] && IFS= read -r first_line 2>/dev/null <"$start_script_path" || return 1
  case $first_line in '#!'*) ;; *) return 1 ;; esac
}
# Prints the unit's variables, one on each line.
unit_variables() {
  show Environment | xargs -r printf '%s\n' 2>/dev/null
  show EnvironmentFiles | sed 's/ (ignore_errors=.*//' | while IFS= read -r f; do cat -- "$f" 2>/dev/null; echo; done
}
# Prints `source FILE` for each file that the script reads, and `run COMMAND` for each container that it starts, with variables expanded.
read_start_script() {
  { unit_variables; head -c 65536 -- "$start_script_path"; } | awk -v machine="$(uname -n)" '
    function expand(text,    rounds, head, tail, name, otherwise) {
      while (rounds++ < 200 && match(text, /[$]([A-Za-z_][A-Za-z0-9_]*|[{][A-Za-z_][A-Za-z0-9_]*(:?[-=?][^${}]*)?[}])/)) {
        head = substr(text, 1, RSTART - 1); tail = substr(text, RSTART + RLENGTH)
        name = substr(text, RSTART + 1, RLENGTH - 1); gsub(/[{}]/, "", name); otherwise = ""
        if (match(name, /:?[-=?]/)) {
          otherwise = substr(name, RSTART + RLENGTH)
          if (substr(name, RSTART + RLENGTH - 1, 1) == "=" && value[substr(name, 1, RSTART - 1)] == "") value[substr(name, 1, RSTART - 1)] = otherwise
          name = substr(name, 1, RSTART - 1)
        }
        text = head (value[name] != "" ? value[name] : otherwise) tail
      }
      return text
    }
    function command(text, nested,    at, file) {
      sub(/^[ \t]*((then|else|do|export|readonly|local)[ \t]+)*/, "", text)
      text = expand(text)
      if (text ~ /^[A-Za-z_][A-Za-z0-9_]*=/ && text !~ /(docker|podman|nerdctl) .*run /) {
        at = index(text, "="); sub(/[ \t]+$/, "", text); value[substr(text, 1, at - 1)] = substr(text, at + 1)
      } else if (text ~ /^([.]|source)[ \t]+\// && !nested) {
        file = text; sub(/^[^\/]*/, "", file); sub(/[ \t].*/, "", file)
        print "source " file
        while ((getline text <file) > 0) commands(text, 1)
      } else if (text !~ /^(echo|printf|logger) / && match(" " text, /[\/ ](docker|podman|nerdctl) +(-[^ ]+ +([^ ]+ +)?)*(container +)?run /)) {
        print "run " substr(text, RSTART)
      }
    }
    function commands(text, nested,    count, parts, i) {
      sub(/(^|[ \t])#.*/, "", text)
      gsub(/["\047]/, "", text); gsub(/\t/, " ", text); gsub(/<[(][^)]*[)]/, "-", text); gsub(/[$][(](hostname|uname -n)[)]/, machine, text)
      count = split(text, parts, /;|&&|[|][|]/)
      for (i = 1; i <= count; i++) command(parts[i], nested)
    }
    BEGIN { value["HOSTNAME"] = machine }
    { line = line $0 }
    sub(/\\$/, " ", line) { next }
    { commands(line, 0); line = "" }'
}
# Sets $run_line to the command that starts the container: the command line $1 itself, or one in its script. $sourced: the files that the script reads.
find_run_line() {
  run_line=$1 sourced='' start_script_path='' start_arguments=''
  ! find_engine "$1" || return 0
  find_start_script "$1" && grep -qE 'docker|podman|nerdctl|DOCKER|PODMAN' -- "$start_script_path" || return 1
  found=$(read_start_script)
  run_line=$(printf '%s\n' "$found" | sed -n 's/^run //p' | tail -n 1)
  sourced=$(printf '%s\n' "$found" | sed -n 's/^source //p')
  find_engine "$run_line"
}
# Writes the changed script of an override. It is replaced by a rename, because a shell may be running the previous copy.
write_wrapper_copy() {
  target=$ours/$name.wrapper
  ( umask 077; printf '%s' "$wrapper_copy" | base64 -d >"$target.new" ) || fail disk-full "cannot write $target"
  if [ -n "$wrapper_original" ]; then
    copy_attributes "$wrapper_original" "$target.new"
  else
    try chmod 644 -- "$target.new"
  fi
  try mv -f -T -- "$target.new" "$target"
}
