# Each name gets a Deployment and a Secret.
parts: [web]
# If set, a ConfigMap is created in this other namespace.
elsewhere: ""
# If set, a namespace of this name is part of the release.
scratch: ""
# If set, a ClusterRole of this name is part of the release.
role: ""
# Adds a PVC that stays terminating, as one does while its pod runs.
disk: false
# Each name gets a ConfigMap that is a hook for these events.
hooks: {}
