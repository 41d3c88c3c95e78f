"""Finds out what is still missing and what is left to do, and says so in one `UndoVerdict`.

Start with `verdict.py`. A verdict is a list of findings, and the exit status follows from them.
`judge.py` collects the findings of the other files, which run at three times:

1. Before the plan is applied, `unrecoverable.py` finds what stays lost even if every step succeeds.
   `deployed.py` does that for what a deleted Flux or Argo CD object had deployed, `outside.py` for
   the objects of a deleted CRD, and `custom_resources.py` for data that a controller has deleted.
   `unrecorded.py` and `coverage.py` check where and when the history may have missed deletions.
   `stuck.py` explains a deletion that finalizers hold, and `empty_disks.py` finds the StatefulSets
   that return without their PVCs. `answers.py` compares `--allow` with the plan's questions.
2. Once it is applied, `steps.py` reads the objects back, `secrets.py` checks that Secrets stay,
   and `needs.py` that what the objects need exists. `restarts.py` finds the pods that may still
   have the replaced values of a ConfigMap or Secret, `outside.py` the restored webhooks without a
   ready pod, and `others.py` further deletions that the user may have meant.
3. With `--wait`, `readiness.py` then waits for the workloads, and `rollouts.py` judges each of them
   by its status.

A dry run gets a verdict too, from `forecast` in `judge.py`. It has the findings of the first part,
those of `needs.py` and `others.py`, and the steps that would fail. `reruns.py` builds the commands
with which the findings' remedies end.
"""
