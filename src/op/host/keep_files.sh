op_keep() { printf '%s\n' "$files" | while IFS= read -r path; do keep_old; done; }
