title: Save the writes that only ${{ host.name }} has
description: |
  A host outside the serving cluster may have writes that the cluster lacks. Unless a comparison rules that out, the host
  is fenced, and its data is saved as a suspect backup before its data directory is renamed. A member that rejoins with its
  data is only stopped.
parameters:
  host: {type: host, help: The host whose data directory is replaced later.}
  assume: {type: bool, default: false, help: The host is already known to have such writes.}
  rejoins: {type: bool, default: false, help: "The member is started again, and the leader may then overwrite its data."}
  take_backup: {type: bool, default: true, help: Take the backup. Otherwise the plan only declares the loss.}
facts:
  own: {do: {recovery.own_writes: {on: "${{ host }}", assume: "${{ assume }}", known: "${{ cluster.known }}"}}}
let:
  writes: ${{ 'any writes' if assume or facts.own.unverified else 'writes' }}
  awaits_quorum: ${{ rejoins and not cluster.has_quorum }}
  saved: ${{ ' (saved as a backup, except those that are only in its WAL)' if facts.own.omits_wal else ' (saved as a backup)' }}
steps:
  # Declare the loss.
  - id: impact
    when: facts.own.found
    do:
      plan.impact:
        data_loss: "${{ writes }} that only ${{ host.name }} has${{ saved if take_backup else '' }}"

  # Warn if the data could be neither compared nor saved.
  - id: unreadable
    when: facts.own.unreadable
    do:
      plan.warn:
        text: The data on ${{ host.name }} is unreadable, so it was not compared with the cluster. Its directory is kept.

  - id: save
    when: facts.own.found and take_backup
    phase:
      title: ${{ 'Save the data of ' ~ host.name if rejoins else 'Fence ' ~ host.name ~ ' and save its data' }} as a backup
      running: Saving the data of ${{ host.name }}
      done: Saved the data of ${{ host.name }}
    hosts: ${{ host }}
    if_stuck: >-
      to continue without this backup, abandon the run and
      ${{ 'run: etcdops start --accept data_loss' if rejoins else 'rename the data directory on' }} ${{ host.name }}
    steps:
      # Stop etcd, so that its data no longer changes.
      - {id: stop, when: not awaits_quorum, do: {service.stop: {fence: "${{ not rejoins }}"}}, within: 2m}

      # Stop an etcd that only waits for a quorum.
      - {id: stop_waiting, when: awaits_quorum, allow: [quorum_loss], do: {service.stop: {}}, within: 2m}

      # Download the database if it has all the writes.
      - id: database
        when: not facts.own.with_wal
        do:
          backup.fetch:
            path: ${{ facts.own.database }}
            database_of: ${{ facts.own.cluster_id }}
            agreement: minority
            keep_damaged: true
            purpose: old-history-${{ host.name }}
        timeout: 4h

      # Otherwise archive the data directory with its WAL, then download, verify and delete the archive.
      - id: archive
        when: facts.own.with_wal
        steps:
          # Archive the data directory on its host.
          - {id: copy, do: {backup.copy: {}}, timeout: 1h}

          # Download the archive into the backup store.
          - id: fetch
            do: {backup.fetch: {path: "${{ steps.copy.path }}", agreement: minority, keep_damaged: true, purpose: "old-history-${{ host.name }}"}}
            timeout: 4h

          # Verify the new backup.
          - {id: verify, do: {backup.verify: {backup: "${{ steps.fetch.name }}"}}, timeout: 1h}

          # Delete the archive on the host.
          - {id: clear, do: {file.discard: {path: "${{ steps.copy.path }}"}}}

      # Point the operator to the backup.
      - id: next
        when: not facts.own.unverified and not rejoins
        do:
          plan.next_step:
            text: Check the old-history backups for keys that you still need
            command: etcdops backups list
