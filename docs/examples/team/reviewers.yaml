# Replace each publicKey with the person's own, such as the line in their ~/.ssh/id_ed25519.pub.
# The team sre has three members, so that two remain if one is the sponsor or the requester.
apiVersion: kube-countersign.dev/v1alpha1
kind: Reviewer
metadata: {name: alice}
spec:
  usernames: [alice@example.com]
  teams: [developers]
  keys:
  - name: laptop
    publicKey: REPLACE-WITH-THE-KEY-OF-ALICE
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: reviewer-alice}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-reviewer}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice@example.com}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: Reviewer
metadata: {name: dave}
spec:
  usernames: [dave@example.com]
  teams: [developers]
  keys:
  - name: laptop
    publicKey: REPLACE-WITH-THE-KEY-OF-DAVE
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: reviewer-dave}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-reviewer}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: dave@example.com}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: Reviewer
metadata: {name: bob}
spec:
  usernames: [bob@example.com]
  teams: [sre]
  keys:
  - name: laptop
    publicKey: REPLACE-WITH-THE-KEY-OF-BOB
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: reviewer-bob}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-reviewer}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: bob@example.com}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: Reviewer
metadata: {name: carol}
spec:
  usernames: [carol@example.com]
  teams: [sre]
  keys:
  - name: laptop
    publicKey: REPLACE-WITH-THE-KEY-OF-CAROL
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: reviewer-carol}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-reviewer}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: carol@example.com}
---
apiVersion: kube-countersign.dev/v1alpha1
kind: Reviewer
metadata: {name: erin}
spec:
  usernames: [erin@example.com]
  teams: [sre]
  keys:
  - name: laptop
    publicKey: REPLACE-WITH-THE-KEY-OF-ERIN
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: reviewer-erin}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: countersign-reviewer}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: erin@example.com}
