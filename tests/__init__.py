"""The tests. README.md lists the folders, and this is the vocabulary that they share.

These names usually mean the following. A file's own fixture may bind one to something else.
Paths begin at tests/.

- `world`: an `InMemoryCluster` (support/world.py). It stores objects and has the clock. A test's
  direct writes to it pass no admission.
- `story`: a `WebhookScenario` (support/replicas.py). It has a world with the standard users and
  the namespace `payments`, and the real webhook on that world (`story.main`). `story.delete()` asks
  the webhook whether kiro may delete `payments`, and `story.sign(request)` approves as bob.
- `operator`: an `OperatorHarness` (support/operator.py). It has the real reconcilers on a world.
  They run only when the test runs them.
- `harness`: a `HistoryHarness` (features/undo/history/_recorded.py). It has a story, and a webhook
  that records the history, from which `undo` restores objects.
- `cluster`: in the end-to-end tests, a `Cluster` (controlplane/cluster.py), which is a real API
  server with Countersign installed. In unit tests it is a fake: for a command, a `FakeKubectl`
  (support/fake_kubectl.py) or a subclass.
- `desk`: a `FakeReviewKubectl` (support/signing_desk.py). It is a reviewer's fake kubectl, with
  change requests to approve.
- `stage`: a `Stage` (jailbreak/_stage.py), through which an attack creates its targets, sends its
  requests and checks the outcome. jailbreak/conftest.py explains `ATTACK` and the control run.
- `built`: the admission policies and the webhook configuration that the operator would write, from
  `compile_admission_objects` (support/agent_rules.py). support/admission.py simulates what the API
  server does with them.

The standard users are the agent kiro, its sponsor alice, and the reviewers bob and carol.

A line without `assert` may still assert. A real cluster returns an `ApiResponse`
(controlplane/api.py), and these of its methods fail the test unless the request was:

- `.passed()`: successful.
- `.held()`: denied until it is approved. This returns the change request's name.
- `.refused(*words)`: denied by one of our admission policies, with these words.

Likewise, `waiting.until(condition, what)` fails the test if the condition does not become true in
time. `what` is for the error, and says what was expected: "the entry was to go".
"""
