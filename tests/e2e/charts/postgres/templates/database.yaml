{{- $secret := lookup "v1" "Secret" .Release.Namespace "db" }}
apiVersion: v1
kind: Secret
metadata: {name: db}
data:
  password: {{ dig "data" "password" (randAlphaNum 24 | b64enc) $secret | quote }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 500Mi}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      volumes:
      - {name: data, persistentVolumeClaim: {claimName: data}}
      containers:
      - name: postgres
        image: {{ required "Set image to what the chart's Dockerfile builds." .Values.image }}
        imagePullPolicy: Never
        env:
        - {name: PGDATA, value: /data/pgdata}
        - {name: PGUSER, value: postgres}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
        volumeMounts:
        - {name: data, mountPath: /data}
        # Like the official image, it sets the password only on an empty disk, and asks for it only over the network.
        command:
        - sh
        - -ec
        - |
          as_postgres='setpriv --reuid postgres --regid postgres --init-groups'
          if [ ! -e $PGDATA ]; then
            chown postgres /data
            echo "$PGPASSWORD" > /tmp/password
            $as_postgres initdb --no-sync --auth-local trust --auth-host scram-sha-256 --pwfile /tmp/password
            echo 'host all all all scram-sha-256' >> $PGDATA/pg_hba.conf
          fi
          exec $as_postgres postgres -h '*' -c jit=off
        # The port is already open while PostgreSQL recovers, and rejects connections.
        readinessProbe: {exec: {command: [pg_isready, --host=127.0.0.1]}, periodSeconds: 1, timeoutSeconds: 10}
