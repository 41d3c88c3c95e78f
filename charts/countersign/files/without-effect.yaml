# Values of earlier charts that no longer have an effect, each with its replacement. Helm still accepts them (`make generate` writes
# them into values.schema.json), and NOTES.txt names those that are set. A value that is removed from values.yaml moves here.
certificates: The operator creates the webhook's certificate. For cert-manager or one of your own, set ownCertificate=false (docs/operations/webhook-certificate.md).
noteEvery: Change requests and the API server's audit log show where the decision log stood (docs/operations/ship-the-decision-log.md).
default.whenAgentsCanImpersonate: To also require approval from the people and ServiceAccounts that an agent could impersonate, set default.protectFrom.
