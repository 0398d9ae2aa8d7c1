# yaml-language-server: $schema=../schema.json
title: Drain ${{ host.name }} in HAProxy
description: |
  A `before_member_stop` hook. Tells HAProxy to send no new connections to the member, and waits up
  to 10 seconds for the open ones to close. Longer connections, such as watches, end when etcd stops.

  It needs socat on this machine, and HAProxy's runtime API at the admin level. The servers of the
  backend must be named like the hosts of the inventory.
parameters:
  host: {type: host, help: The host of the member.}
steps:
  - id: drain
    title: Drain ${{ host.name }} in HAProxy
    do:
      local.run:
        env:
          SOCKET: /run/haproxy/admin.sock
          BACKEND: etcd
          SERVER: ${{ host.name }}
        script: |
          set -eu
          api() { echo "$1" | socat - "UNIX-CONNECT:$SOCKET"; }

          # HAProxy replies only if the command has failed.
          error=$(api "set server $BACKEND/$SERVER state drain")
          [ -z "$error" ] || { echo "$error" >&2; exit 1; }

          for _ in $(seq 50); do
            connections=$(api "show stat $BACKEND 4 -1" | awk -F, -v server="$SERVER" '$2 == server { print $5 }')
            [ "$connections" != 0 ] || break
            sleep 0.2
          done
