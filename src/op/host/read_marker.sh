op_read_marker() { find_marker; [ ! -s "$marker" ] || pute marker <"$marker"; }
