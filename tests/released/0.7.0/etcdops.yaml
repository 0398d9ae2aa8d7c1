# The keys and values that 0.7.0 added to those of the earlier releases.
runbooks: team
hooks: {after_run: announce}
clusters:
  local:
    endpoints: [https://127.0.0.1:1]
    hooks:
      before_run: [announce]
      before_member_stop: announce
      after_member_start: announce
      before_member_join: announce
      after_membership_change: announce
  remote:
    endpoints: [https://127.0.0.1:2]
    hooks: null
