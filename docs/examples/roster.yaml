# A roster for `kubectl countersign sync`. Replace the example's teams with yours.

# `sync` labels this roster's people with its name, and leaves those of other rosters alone.
name: engineering
# Each person gets an agent of their own, such as claude-alice, which only they can start.
agent: claude

teams:
# A ProtectedEnvironment can name the team in `approvals.teams`.
- name: payments
  # The team's agents work here. `sync` never creates or deletes these namespaces.
  namespaces:
  - payments
  - payments-staging
  # Lets them use Helm, and so read, change and delete every Secret there. The default is false.
  helm: true
  # `usernames` are those that `kubectl auth whoami` can show for the person.
  # Whoever has `keys` is also a reviewer. A key is the line in a file such as ~/.ssh/id_ed25519.pub.
  # A key that expires, such as a passkey, is {publicKey: LINE, notAfter: 2030-01-31T00:00:00Z}.
  # `confirmingKeys` have the same form.
  # When you remove somebody's last key, leave `keys: []`, so that they stay registered.
  people:
  - {name: alice, usernames: [alice@example.com], keys: [REPLACE-WITH-THE-KEY-OF-ALICE]}
  - {name: bob, usernames: [bob@example.com], keys: [REPLACE-WITH-THE-KEY-OF-BOB]}
  - {name: carol, usernames: [carol@example.com], keys: [REPLACE-WITH-THE-KEY-OF-CAROL]}
  - {name: frank, usernames: [frank@example.com]}

- name: search
  namespaces:
  - search
  # For somebody in several teams, write the same line in each.
  people:
  - {name: dave, usernames: [dave@example.com], keys: [REPLACE-WITH-THE-KEY-OF-DAVE]}
  - {name: erin, usernames: [erin@example.com], keys: [REPLACE-WITH-THE-KEY-OF-ERIN]}
  - {name: grace, usernames: [grace@example.com], keys: [REPLACE-WITH-THE-KEY-OF-GRACE]}
  - {name: heidi, usernames: [heidi@example.com]}
