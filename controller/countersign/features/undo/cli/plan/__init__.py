"""Turns a `Selection` into a `Plan`, which has one step for each object. It writes nothing.

Start with `build_plan` in `planner.py`. Read `step.py` early: it explains a step's `wanted`,
`live` and `obstacles`, and the actions. `notes.py` has the reasons that the user reads beside a
step. A plan comes about in four parts:

1. Objects join a draft (`draft.py`). `joins.py` lists the reasons in order, and each reason has its
   function in `contents.py`, `helm_upgrades.py`, `needed.py` or `outside.py`. `needs.py` says what
   an object needs, `absent.py` which of that is missing, and `needed_copies.py` where the history
   has a copy. `belonging.py` decides which cluster-scoped objects belong to the application, with
   the help of `callbacks.py`. `outside_index.py` speeds that up for `../listing`.
2. Each object gets its action as it joins. `objects.py` chooses it: `rewind.py` reverts the changes
   in memory, and `compare.py` compares the result with the live object. `unrestored.py` sets aside
   any other copies of the same object name. `volumes.py` has the rules for PVCs, and `helm.py`
   those for Helm's revisions, which `api/helm_storage.py` parses.
3. `relink.py`, `autoscalers.py`, `default_classes.py`, `unreadable.py` and `finalizers.py` correct
   the steps for the whole plan. `losses.py` has the rule for objects that stand for data, and
   `controllers.py` notes what a controller would recreate or overwrite. `namespaces.py` adds the
   absent namespaces that the remaining steps need.
4. `consent.py` asks the user, and skips the steps that they decline. `privileges.py` and
   `grants.py` find the steps that could give somebody more permissions, which need a question of
   their own. `consent_facts.py` describes them. `question_values.py` shows old and new values.

`outages.py` finds the workloads and pods that must stop, which the plan names too.

`assess.py` is for the command `changes`. It says whether each single change can be undone.
"""
