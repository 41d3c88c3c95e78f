# Publishes the web UI through a Gateway (docs/administration/set-up-web-ui.md). The host name is the Helm value page.host.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: countersign-page
  namespace: countersign
spec:
  parentRefs:
  - name: public   # your Gateway
    namespace: gateways
    sectionName: https   # its listener with TLS: passkeys do not work over plain HTTP
  hostnames: [countersign.example.com]
  rules:
  - backendRefs:
    - {name: countersign-page, port: 80}
