# Searches the log of the last $since seconds for the messages in $event_words. It needs log_search.sh.
op_search_events() {
  lines=100000 contains=''
  op_log
  put now "$(date +%s)"
}
# Replaces the filter that op_log applies to each source. Keeps the last 100 occurrences of each message, so that a flood of one message
# does not hide the others.
searched() {
  event_words=$event_words LC_ALL=C awk "$sign_functions"'
    BEGIN { load(ENVIRON["event_words"], events) }
    {
      kind = known(events)
      if (!kind) next
      slot = kind SUBSEP (count[kind]++ % 100)
      if (slot in place) delete found[place[slot]]
      place[slot] = NR; found[NR] = shortened($0)
    }
    END {
      for (i = 1; i <= NR; i++) if (i in found) print found[i]
      print "whole"
    }' | pute searched
}
