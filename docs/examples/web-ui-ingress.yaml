# Publishes the web UI through an ingress controller (docs/administration/set-up-web-ui.md). The host is the Helm value page.host.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: countersign-page
  namespace: countersign
spec:
  ingressClassName: traefik   # one that `kubectl get ingressclasses` lists
  tls:
  - hosts: [countersign.example.com]
    secretName: countersign-page   # you or cert-manager put the certificate there
  rules:
  - host: countersign.example.com
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service: {name: countersign-page, port: {name: http}}
