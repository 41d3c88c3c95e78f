# The roster. Replace the example's teams with yours, and install this chart twice: as the releases
# roster-agents and roster-reviewers. docs/administration/manage-reviewers.md has the commands.
#
# Helm rejects objects that exist already, such as the namespace `agents` after `add agent`. To
# adopt them, add --take-ownership once.

# Each person gets an agent of their own, such as claude-alice, which only they can start.
agent: claude

teams:
# A ProtectedEnvironment can name the team in `approvals.teams`.
- name: payments
  # The team's agents work here. These namespaces must exist: the chart never creates or deletes one.
  namespaces:
  - payments
  - payments-staging
  # `usernames` are those that `kubectl auth whoami` can show for the person.
  # Whoever has `keys` is also a reviewer. A key is the line in a file such as ~/.ssh/id_ed25519.pub.
  # A key that expires, such as a passkey, is {name: phone, publicKey: LINE, notAfter: "TIME"}.
  # When you remove somebody's last key, leave `keys: []`, so that they stay registered.
  people:
  - {name: alice, usernames: [alice@example.com], keys: [REPLACE-WITH-THE-KEY-OF-ALICE]}
  - {name: bob, usernames: [bob@example.com], keys: [REPLACE-WITH-THE-KEY-OF-BOB]}
  - {name: carol, usernames: [carol@example.com], keys: [REPLACE-WITH-THE-KEY-OF-CAROL]}
  - {name: frank, usernames: [frank@example.com]}

- name: search
  namespaces:
  - search
  people:
  - {name: dave, usernames: [dave@example.com], keys: [REPLACE-WITH-THE-KEY-OF-DAVE]}
  - {name: erin, usernames: [erin@example.com], keys: [REPLACE-WITH-THE-KEY-OF-ERIN]}
  - {name: grace, usernames: [grace@example.com], keys: [REPLACE-WITH-THE-KEY-OF-GRACE]}
  - {name: heidi, usernames: [heidi@example.com]}
