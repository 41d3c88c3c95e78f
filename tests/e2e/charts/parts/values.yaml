# Each name gets a Deployment and a Secret.
parts: [web]
# If set, a ConfigMap is created in this other namespace.
elsewhere: ""
# If set, a namespace of this name is part of the release.
scratch: ""
hook: false
