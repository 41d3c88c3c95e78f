# For teams that want approvals without undo. Nothing is own work, no object is copied, and no volume is changed.
# Install with `--values charts/countersign/examples/approval-only.yaml`.
# If you have set the two `Always` values, remove them. Volumes that are already retained stay so for their old time.
#
# What you give up:
# - Agents still delete ConfigMaps and other unprotected kinds without approval, and these are now permanently lost.
#   That includes the Secrets that they created, and Helm's release Secrets. A value that they overwrite is lost too.
# - A Secret goes with its owner. An agent can delete an unprotected owner, such as a SealedSecret, without approval.
# - The decision log shows only that an agent attempted an unprotected deletion, and not whether it succeeded.
# - The limits on objects end, so agents may write very large ones, such as a RoleBinding with 8,000 subjects.
# - undo restores nothing, whoever deleted it. Turning it on after an accident is too late.
# - Nothing shows who created a ConfigMap or a Job. So while its request waits, an agent cannot delete its own ones there.
#
# The values under `default` apply only to the environment `default`. Another ProtectedEnvironment, such as one that
# `kubectl countersign protect` creates, retains volumes again and copies their PVCs, unless it has `keepDeleted: 0s` too.

history:
  # Records no history, in any environment.
  enabled: false
  # Agents need approval to delete or empty Secrets that they did not create. `enabled: false` alone does not require that.
  secrets: false

default:
  # Retains no volumes, so their reclaim policy stays as it is.
  keepDeleted: 0s
  # Agents need approval even to delete protected objects that they created themselves.
  ownWork: ""
