# Selects the lines of a log that explain why a member does not work.
# The last 30 lines, and before them why this run ended: the stack trace after a panic may be longer.
ending() {
  awk '/^Starting |"msg":"Running: "|etcd Version: / { n = 0 }
    /^panic: |^fatal error: |"level":"(fatal|panic)"/ { why[++n % 3] = $0; at[n % 3] = NR }
    { last[NR % 30] = $0 }
    END { for (i = n > 3 ? n - 2 : 1; i <= n; i++) if (at[i % 3] <= NR - 30) print why[i % 3]
      for (i = NR > 30 ? NR - 29 : 1; i <= NR; i++) print last[i % 30] }'
}
