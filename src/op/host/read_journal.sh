op_read_journal() { [ ! -e "$journal" ] || pute journal <"$journal"; }
