# The names that a user's runbook can rely on in later releases. Every other name is internal, also
# a parameter or field that is missing from its list here. `runbooks check` warns about each use.
#
# The manual and the examples may use only these names. Adding one is a promise to keep it.

# Each action, with its parameters.
actions:
  backup.take: [purpose, member]
  backup.verify: [backup, boot]
  clients.stop: []
  config.freeze: [at_most]
  confirm: [question, about, typed]
  file.put: [backup, local, sha256, path, mode, owner]
  file.write: [path, content, mode, owner, keep_existing]
  host.reboot: [starts_etcd]
  host.run: [argv, script, secrets, become, risk, repeatable, affects]
  http.request: [url, method, body, status, cluster_tls]
  leader.move: [away_from, to]
  local.run: [argv, script, env, secrets, risk]
  members.tell: [client_urls, peer_urls]
  note: [text]
  pause: [instruction]
  plan.diff: [lines]
  plan.impact: [downtime, data_loss, enforce]
  plan.next_step: [text, command]
  plan.result: [text]
  plan.warn: [text]
  service.inspect: []
  service.override: [name, settings, lease, "off"]
  service.restart: []
  service.start: [unfence, enable]
  service.stop: [fence, disable, start_again_after, keep_stopped]
  wait: []

# The fields of `facts.NAME` and `steps.ID`, by action.
outputs:
  backup.take: [name, path]
  file.put: [path]
  host.run: [code, stdout, stderr]
  http.request: [status, body]
  local.run: [code, stdout, stderr]
  service.inspect: [active, enabled, version, data_dir, wal_dir]

# Each condition, with its parameters. A name that `--accept` takes can still be internal here.
conditions:
  clock: [of, within]
  cluster: [healthy, quorum, leader]
  command: ["on", argv, script, secrets, become, code, contains]
  disk: [of, free, path]
  health: []
  http: [url, status, contains, cluster_tls]
  member: [is, healthy, started, voter, caught_up, version, gone]
  members: [count, voters, no_learner, include, agree]
  quorum: [survives, of, learner]
  service: ["on", exists, running, fenced, runs_with, runs_without]
  spares: [free, needed]

# The fields of each variable, and of every value that is a host, a member or a backup.
fields:
  cluster: [name, members, hosts, version, client_urls, peer_urls, db_size, alarms]
  inventory: [hosts, spare_hosts]
  backups: []
  run: [id]
  host: [name, is_member, voter, up, leads]
  member: [name, host, leads]
  backup: []

# The runbooks that `runbooks list` shows, with their parameters.
runbooks:
  add-member: [host, take_backup, old_data_to]
  backup: [boot, copies, prune, purpose, without_quorum]
  backup-offline: [host, boot]
  change-settings: [set, unset, start_timeout]
  converge: [members, take_backup, old_data_to]
  create-cluster: [hosts, domain, domain_name, ca, ca_key, valid_for]
  debug-log-off: [hosts]
  debug-log-on: [hosts, for]
  debug-log-status: [hosts]
  defrag: [members, min_gain, compact]
  disarm-alarms: [alarms]
  enable-tls: [ca, ca_key, names, port, directory, require, client_certs, valid_for, take_backup]
  health: []
  migrate-v2: [prefix, partial, drop, host]
  move-leader: [to]
  promote-member: [member, take_backup, tell]
  rearm-repair: [runs]
  reboot: [hosts, no_backup]
  remove-member: [member, take_backup, tell]
  renew-certificates: [hosts, ca, ca_key, command, valid_for, ending_in]
  repair-member: [member, replace, host]
  replace-ca: [ca, ca_key, valid_for]
  replace-member: [member, host, take_backup, old_data_to]
  restart: [hosts]
  restore-keys:
    [backup, file, revision, change, overwrite, single, partial, prefix, namespace, key, escaped,
     delete_extra, leased, take_backup]
  retire-ca: [clients]
  start: [hosts]
  stop: [hosts, disable, fence]
  undo-restore-keys: [of, take_backup]
  update-member: [member, peer_url, take_backup]
  upgrade: [to, binaries, package, command, down, take_backup]

# The parts and runbooks that are meant only for `include`, with their parameters.
includes:
  join-member: [host, among]
  parts/await-member: [host]
  parts/await-peers: [host]
