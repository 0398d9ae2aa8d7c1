# Selects the lines of a log that explain why a member does not work.
# $sign_words has one known message on each line, as words that are separated by tabs. $lasting_words has those that stay true until etcd exits.
# Each search reads at most this many lines.
search_lines=20000
# awk functions. load(text, table) reads a list of messages, and known(table) returns the number of the first one in the current line, or 0.
# shellcheck disable=SC2016
sign_functions='
  function load(text, table,    all, words, i, k) {
    table[0] = split(text, all, "\n")
    for (i = 1; i <= table[0]; i++) {
      table[i] = split(all[i], words, "\t")
      for (k = 1; k <= table[i]; k++) table[i, k] = words[k]
    }
  }
  function known(table,    i, k) {
    for (i = 1; i <= table[0]; i++) {
      for (k = 1; k <= table[i] && index($0, table[i, k]); k++);
      if (k > table[i]) return i
    }
    return 0
  }
  function shortened(line) {
    sub(/,"stacktrace":".*/, "}", line)
    return substr(line, 1, 4096)
  }'
# Reads a log, newest line first, back to the last start of etcd. Prints its known messages and its last 30 lines, oldest first.
# A message that etcd outlived by two minutes is left out. If $1 is yes, the start before it is printed too, marked with `previous-start`.
last_start() {
  sign_words=${sign_words:-} lasting_words=${lasting_words:-} LC_ALL=C awk -v both="${1:-no}" "$sign_functions"'
    # Seconds since an arbitrary day, in the time zone of the log.
    function seconds(stamp,    t, march, year) {
      split(stamp, t, /[-T :]/)
      march = (t[2] + 9) % 12; year = t[1] - (march > 9)
      return ((year * 365 + int(year / 4) + int((153 * march + 2) / 5) + t[3]) * 24 + t[4]) * 3600 + t[5] * 60 + t[6]
    }
    function keep() { kept[++total] = mark shortened($0) }
    function next_start() {
      if (both != "yes" || mark != "") exit
      mark = "previous-start "; between = journal; lines = newest = stale = stopped = ran = 0
      split("", count)
    }
    BEGIN { load(ENVIRON["sign_words"], signs); load(ENVIRON["lasting_words"], lasting) }
    { time = manager = 0 }
    match($0, /^[0-9]+[.][0-9]+ [^ ]+: /) { journal = 1; time = $1; manager = $2 ~ /^systemd\[/; $0 = substr($0, RLENGTH + 1) }
    !journal && match(substr($0, 1, 80), /[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9][T ][0-9][0-9]:[0-9][0-9]:[0-9][0-9]/) {
      time = seconds(substr($0, RSTART, RLENGTH))
    }
    manager && /Failed with result |Deactivated successfully|: Succeeded|Scheduled restart job/ { if (ran) next_start(); between = 0 }
    between { next }
    manager && /^Started |Main process exited|Failed to (load|run|spawn) / { ran = 1 }
    time && !manager { if (!newest) newest = time; stale = newest - time > 120 }
    /received signal|received terminated signal/ { stopped = 1 }
    {
      lines++
      sign = known(lasting)
      if (sign) sign = "lasting " sign
      else if (!stale || lines <= 30) {
        sign = known(signs)
        if (/^panic: |^fatal error: |"level":"(fatal|panic)"/) sign = "fatal"
        else if (sign && stale && !manager) next
      } else if (stopped) {
        # etcd ran until it was stopped, so older lines explain nothing.
        exit
      }
      if (lines <= 30 || (sign && count[sign]++ < 3)) keep()
    }
    (manager && /^Starting /) || /"msg":"Running: "|etcd Version: |"starting an etcd server","etcd-version":"3[.]4/ { next_start() }
    END { while (total) print kept[total--] }'
}
# The same for the journal of unit $1.
journal_since_start() {
  timeout 5 journalctl -q -u "$1" -r -n "$search_lines" --no-pager --no-hostname -o short-unix 2>/dev/null | last_start "${2:-no}"
}
# The same for a log on the input, oldest line first.
log_since_start() {
  tail -n "$search_lines" | tail -c 8388608 | awk '{ line[NR] = $0 } END { for (i = NR; i > 0; i--) print line[i] }' | last_start "${1:-no}"
}
