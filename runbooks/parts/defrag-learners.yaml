title: Defragment the learners of ${{ cluster.name }} offline
description: |
  etcd cannot defragment a running learner. Checks the disk space of all learners, then stops and defragments one at a time.
parameters:
  learners: {type: member, many: true, help: The learners. Their hosts must be reachable.}
  measured: {type: text, many: true, help: The hosts whose free disk space is known.}
facts:
  etcd: {hosts: "${{ learners | map(attribute='host') | list }}", do: {service.inspect: {by_unit: true}}}
steps:
  - id: disk
    phase:
      title: Check disk space for the learners
      running: Checking disk space for the learners
      done: Checked disk space for the learners
    for_each: learners | selectattr('host', 'in', measured)
    steps:
      # Require space for a second copy of the database.
      - id: free_space
        do: {wait: {}}
        expect: [{defrag_room: {on: ["${{ item.host }}"]}}]
        within: 15s
  - id: learner
    phase:
      title: Stop the learner ${{ item.name }} and defragment it offline
      running: Defragmenting the learner ${{ item.name }}
      done: Defragmented the learner ${{ item.name }}
    for_each: learners
    hosts: ${{ item.host }}
    hold: {config.freeze: {at_most: 2h}}
    steps:
      # Keep etcd stopped for longer than the timeout below. An etcd that starts meanwhile would keep the old file open.
      - id: stopped
        hold: {service.stop: {start_again_after: 2h}}
        steps:
          - id: rewrite
            title: Defragment the stopped learner ${{ item.name }}
            do:
              host.run:
                script: |
                  data=${{ facts.etcd.data_dir | quote }}
                  owner=$(stat -c %u "$data/member/snap/db") group=$(stat -c %g "$data/member/snap/db")
                  tool=$(command -v etcdutl || command -v etcdctl) || {
                    echo "cannot defragment a learner offline: neither etcdutl nor etcdctl is installed" >&2
                    exit 1
                  }
                  ETCDCTL_API=3 setpriv --reuid="$owner" --regid="$group" --clear-groups "$tool" defrag --data-dir "$data" && exit 0
                  rm -f -- "$data"/member/snap/db.tmp.*
                  exit 1
                repeatable: true
            timeout: 1h
      # Wait until the learner is healthy and has caught up.
      - id: caught_up
        do: {wait: {}}
        expect: [{member: {is: "${{ item }}", healthy: true, caught_up: true}}]
        within: 15m
