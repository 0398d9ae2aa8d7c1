# The branches that the recorded plans do not show both ways, by reason.
The scenario without a peer URL in the inventory gets that URL from the settings on the host:
  - recover-from-v2-backup peer_url when is always true
The simulated world has no stopped member that is behind the others and cannot be compared with them:
  - recover-start save for_each is always empty
The planner counts no member as up while the cluster starts without a quorum:
  - start members when is always false
