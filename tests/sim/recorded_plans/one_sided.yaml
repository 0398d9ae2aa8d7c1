# The branches that the recorded plans do not show both ways, by reason.
No scenario reaches these yet:
  - parts/force-new-cluster raised when is always false
  - parts/rebuild-raised grow for_each is always empty
  - parts/rebuild-raised raise when is always false
  - parts/rebuild-raised raised when is always true
  - recover-from-v2-backup peer_url when is always true
  - recover-put-back only_copy when is always false
  - recover-put-back raised when is always false
  - recover-put-back start when is always true
  - recover-put-back stop_newest when is always false
  - recover-start save for_each is always empty
  - replace-ca left_out when is always false
  - replace-ca spares_later when is always false
  - restore-keys suspect when is always false
  - retire-ca stale_key when is always false
  - start members when is always false
  - upgrade settings when is always false
