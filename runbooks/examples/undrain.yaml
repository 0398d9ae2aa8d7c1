# yaml-language-server: $schema=../schema.json
title: Return ${{ host.name }} to HAProxy
description: |
  An `after_member_start` hook. Reverts `drain` once the member is healthy, and waits until HAProxy
  reports the server as up. A member that does not become healthy stays drained.
parameters:
  host: {type: host, help: The host of the member.}
steps:
  - id: await_member
    title: Wait until ${{ host.name }} is healthy
    do: {wait: {}}
    expect: [{member: {is: "${{ host }}", healthy: true}}]
    within: 1m
  - id: undrain
    title: Return ${{ host.name }} to HAProxy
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
          error=$(api "set server $BACKEND/$SERVER state ready")
          [ -z "$error" ] || { echo "$error" >&2; exit 1; }

          # The next member must not be drained while HAProxy still counts this one as down.
          while :; do
            status=$(api "show stat $BACKEND 4 -1" | awk -F, -v server="$SERVER" '$2 == server { print $18 }')
            case $status in UP | "no check") break ;; esac
            sleep 0.2
          done
    timeout: 1m
