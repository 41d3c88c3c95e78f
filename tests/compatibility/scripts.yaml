# Scripts that users may have written, by name. Each runs beside the files of stored/0fcfe43.
add an agent: countersign add agent kiro --sponsor alice -n shop -o yaml
add an agent by group: countersign add agent assisted --group via-agent -o yaml
add an agent for each person: |
  printf 'frank@example.com\noidc:erin@example.com\n' > people
  countersign add agent claude --each people -o yaml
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
