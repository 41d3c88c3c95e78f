# The application that the tutorial protects (docs/introduction/tutorial.md).
apiVersion: v1
kind: Namespace
metadata:
  name: payments
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
  namespace: payments
spec:
  replicas: 0   # so that the tutorial pulls no image
  selector:
    matchLabels: {app: api}
  template:
    metadata:
      labels: {app: api}
    spec:
      containers:
      - {name: api, image: nginx}
---
apiVersion: v1
kind: Secret
metadata:
  name: signing-key
  namespace: payments
stringData:
  key: the only copy
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: payments-ledger
spec:
  storageClassName: tutorial
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Delete   # as for a cloud disk: the volume is deleted with its PVC
  hostPath: {path: /tmp/payments-ledger}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: ledger
  namespace: payments
spec:
  storageClassName: tutorial
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
