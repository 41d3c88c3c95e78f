# Scripts that users may have written, by name. Each runs beside the files of stored/0fcfe43.
add an agent: countersign add agent kiro --sponsor alice -n shop -o yaml
add an agent by group: countersign add agent assisted --group via-agent -o yaml
add an agent for each person: |
  printf 'frank@example.com\noidc:erin@example.com\n' > people
  countersign add agent claude --each people -o yaml --all-namespaces
add a reviewer: countersign add reviewer bob@example.com --team sre -o yaml --keys 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKeetWgmoNJ/zwi8aHvFinwPRLcxvxYAVs5JF+XVR5Mj bob'
add a cloud account: countersign add cloud-account deployer --role arn:aws:iam::111122223333:role/deployer --agent kiro -o yaml
protect a namespace: countersign protect shop --from People -o yaml
verify a log: countersign log verify --against objects.json decisions.log >&2
verify a log with a gap: sed 5d decisions.log | countersign log verify >&2
verify no log: countersign log verify /dev/null
report from a log: countersign report --since 36500d --log decisions.log -o json
doctor without a cluster: countersign doctor
unknown option: countersign undo --nonsense
wait for an approval: OUTCOME=Approved countersign wait delete-shop-3f9a1c2e -- echo sent
wait for a rejection: OUTCOME=Rejected countersign wait delete-shop-3f9a1c2e -- echo sent
wait for an expiry: OUTCOME=Expired countersign wait delete-shop-3f9a1c2e -- echo sent
wait without a command: OUTCOME=Executed countersign wait delete-shop-3f9a1c2e
wait again after a failure: |
  for _ in 1 2; do OUTCOME=Approved countersign wait delete-shop-3f9a1c2e -- sh -c 'echo sent; exit 7'; done
wait again after a success: |
  for _ in 1 2; do OUTCOME=Approved countersign wait delete-shop-3f9a1c2e -- echo sent; done
wait for a change that is made: OUTCOME=Executed countersign wait delete-shop-3f9a1c2e -- echo sent
wait for a name that returns: |
  for uid in 1 2; do REQUEST_UID=$uid OUTCOME=Approved countersign wait delete-shop-3f9a1c2e -- echo sent; done
# With $STORED, the cluster has that release's samples. What `undo` and `discard` print is for
# people, so these scripts compare the exit code, and what the cluster has afterwards. b2xk is the
# value that the samples' ConfigMaps and Secrets had before the agent changed them.
list changes: STORED=b1e2c373 countersign changes --by kiro -n shop-changed -o json
list what can be restored: STORED=b1e2c373 countersign undo >&2
undo an agent's changes: |
  export STORED=b1e2c373
  countersign undo --by kiro -n shop-changed --yes >&2 || exit
  kubectl get configmaps --namespace=shop-changed -o json | grep -o b2xk
  kubectl get secret db --namespace=shop-changed -o json | grep -o b2xk
undo an agent's creations: |
  export STORED=b1e2c373
  countersign undo --by kiro -n shop-changed --created --yes >&2 || exit
  kubectl get configmap extra --namespace=shop-changed --ignore-not-found -o json
undo twice: |
  export STORED=b1e2c373
  for _ in 1 2; do countersign undo --by kiro -n shop-changed --yes >&2 || exit; done
undo a deletion: |
  export STORED=b1e2c373
  countersign undo shop-deleted --yes >&2 || exit
  kubectl get persistentvolumeclaim data --namespace=shop-deleted -o json | grep -o Bound
  kubectl get secret db --namespace=shop-deleted -o json | grep -o b2xk
undo without confirmation: STORED=b1e2c373 countersign undo shop-deleted >&2
undo nothing: STORED=b1e2c373 countersign undo --by nobody --yes >&2
undo an unknown name: STORED=b1e2c373 countersign undo unknown --yes >&2
undo without a cluster: countersign undo shop-deleted --yes >&2
discard a deletion: |
  export STORED=b1e2c373
  countersign discard shop-unwanted --yes >&2 || exit
  kubectl get persistentvolumes -o json | grep -o 'shop-[a-z]*' | sort -u
discard all deletions: |
  export STORED=b1e2c373
  for _ in 1 2; do countersign discard --all --yes >&2 || exit; done
  kubectl get persistentvolumes -o json
discard a Secret's old values: |
  export STORED=b1e2c373
  countersign discard --secret shop-changed/db --yes >&2 || exit
  countersign undo shop-changed/db --yes >&2 || echo "undo: $?"
discard without confirmation: STORED=b1e2c373 countersign discard shop-unwanted >&2
discard an unknown name: STORED=b1e2c373 countersign discard unknown --yes >&2
discard without a name: STORED=b1e2c373 countersign discard --yes >&2
