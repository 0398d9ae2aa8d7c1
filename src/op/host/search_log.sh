# Searches the recent log of a running member for known messages. It needs log_search.sh.
op_search_log() {
  lines=$search_lines contains=''
  op_log
  put now "$(date +%s)"
}
# Replaces the filter that op_log applies to each source. Keeps the last five lines, and the last five occurrences of each known message, so that
# a flood of one message does not hide the others.
searched() {
  sign_words=$sign_words LC_ALL=C awk "$sign_functions"'
    BEGIN { load(ENVIRON["sign_words"], signs) }
    { delete last[NR - 5]; last[NR] = $0 }
    known(signs) {
      message = $0
      gsub(/^[0-9][^ ]* ([0-9][^ ]* )?|"(ts|rtt)":"[^"]*"|:[0-9]+/, "", message)
      slot = message SUBSEP (count[message]++ % 5)
      if (slot in place) delete found[place[slot]]
      place[slot] = NR; found[NR] = $0
    }
    END {
      for (i = 1; i <= NR; i++) if (i in found) print shortened(found[i]); else if (i in last) print shortened(last[i])
      print "whole"
    }' | tail -n 400 | pute searched
}
