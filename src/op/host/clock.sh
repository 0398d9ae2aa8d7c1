op_clock() { put nanos "$(date +%s%N)"; }
