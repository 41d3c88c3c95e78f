# The groups of the PrometheusRule (prometheusRule.enabled), as Prometheus reads them. docs/operations.md says what to do at each, under its name.
groups:
- name: countersign
  rules:
  - alert: CountersignWebhookUnreachable
    expr: max(countersign_webhook_unreachable) == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: 'The API server gets no answer from Countersign''s webhook'
      description: 'All guarded requests are refused, approved or not. Everything else works. The condition InForce of the environment default says why.'
      runbook: docs/operations.md#countersignwebhookunreachable
  - alert: CountersignReplicaDown
    expr: up{job=~".+/countersign-(webhook|operator)"} == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.pod }} of Countersign does not answer'
      description: 'The next fault, or the next drained node, may be an outage.'
      runbook: docs/operations.md#countersignreplicadown
  - alert: CountersignCannotDecide
    expr: sum by (cause) (increase(countersign_undecided_total[5m])) > 0
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: 'Countersign refuses guarded requests because it cannot decide on them ({{ $labels.cause }})'
      description: 'The cause is a fault or an outage, not a rule. The webhook''s log has the reason for each refusal.'
      runbook: docs/operations.md#countersigncannotdecide
  - alert: CountersignMemoryStale
    expr: max by (pod, resource) (countersign_state_age_seconds) > 45
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.pod }} has received nothing about {{ $labels.resource }} for {{ $value | humanizeDuration }}'
      description: After 60 s (staleAfter) it refuses all guarded requests. Its connection to the API server does not work.
      runbook: docs/operations.md#countersignmemorystale
  - alert: CountersignDecisionNotRecorded
    expr: sum by (pod) (increase(countersign_decisions_unrecorded_total[5m])) > 0
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.pod }} cannot write its decision log'
      description: 'It refuses all guarded requests, since it cannot record them. The node''s disk is full, or its log collector is stuck.'
      runbook: docs/operations.md#countersigndecisionnotrecorded
  - alert: CountersignHistoryUnwritable
    expr: max(countersign_history_unwritable) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Countersign cannot write its history'
      description: 'What agents change now cannot be undone, and deletions that were approved as restorable do not begin. The condition HistoryWritable of the environment default says why.'
      runbook: docs/operations.md#countersignhistoryunwritable
  - alert: CountersignDecidesSlowly
    expr: histogram_quantile(0.99, sum by (le) (rate(countersign_decision_seconds_bucket[10m]))) > 2
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'One decision in a hundred takes more than {{ $value | humanizeDuration }}'
      description: After 8 s, the request is refused. The API server is slow, or the webhook has too little CPU.
      runbook: docs/operations.md#countersigndecidesslowly
  - alert: CountersignUnreadableReviews
    expr: sum by (code) (rate(countersign_webhook_unreadable_total[15m])) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'Somebody other than the API server posts to the webhook ({{ $labels.code }})'
      description: 'The webhook cannot read these requests. Somebody else reaches its port, or a proxy changes what the API server sends.'
      runbook: docs/operations.md#countersignunreadablereviews
  - alert: CountersignClockApart
    expr: max by (pod) (abs(countersign_clock_ahead_seconds)) > 30
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'The clocks of {{ $labels.pod }} and of the API server are {{ $value | humanizeDuration }} apart'
      description: Above five minutes, all guarded requests are refused.
      runbook: docs/operations.md#countersignclockapart
  - alert: CountersignAuthorizerUndecided
    expr: sum by (cause) (increase(countersign_authorizer_undecided_total[5m])) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'The authorizer fails ({{ $labels.cause }})'
      description: Until it works again, the API server denies agents whatever it asks the authorizer about.
      runbook: docs/operations.md#countersignauthorizerundecided
  - alert: CountersignNoLeader
    expr: absent(countersign_operator_leading == 1)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'Countersign''s operator does not work'
      description: Existing protection stays. But changed guards are not restored, certificates are not renewed, and new agents and environments are not protected.
      runbook: docs/operations.md#countersignnoleader
  - alert: CountersignUpkeepLate
    # Without a leader, all operators report 0: CountersignNoLeader covers that.
    expr: time() - max(countersign_operator_last_success_timestamp_seconds) > 300 and max(countersign_operator_leading) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Countersign''s operator has not finished a round for five minutes'
      description: 'New agents and environments may not be protected. The operator''s log says what fails.'
      runbook: docs/operations.md#countersignupkeeplate
  - alert: CountersignCertificateEnds
    expr: max(countersign_certificate_expiry_timestamp_seconds) - time() < 20 * 86400 and max(countersign_operator_leading) == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'The webhook''s certificate ends within 20 days, or its successor is unusable'
      description: 'When it ends, all guarded requests are refused. The condition CertificateGood of the environment default says more.'
      runbook: docs/operations.md#countersigncertificateends
  - alert: CountersignGuardTamperedWith
    # The second half: the first time in a process's life, when there is no value before to rise from.
    expr: >-
      sum by (guard, what) (increase(countersign_guard_repairs_total[10m])) > 0
      or sum by (guard, what) (countersign_guard_repairs_total unless countersign_guard_repairs_total offset 10m) > 0
    labels: {severity: critical}
    annotations:
      summary: 'Somebody has changed or deleted Countersign''s guard {{ $labels.guard }} ({{ $labels.what }})'
      description: 'The operator has restored it. The API server''s audit log says who did it.'
      runbook: docs/operations.md#countersignguardtamperedwith
  - alert: CountersignLockedDown
    expr: max(countersign_locked_down) == 1
    labels: {severity: critical}
    annotations:
      summary: Agents are locked down after tampering
      description: All their guarded changes are refused, approved or not, until a second human has signed that the incident is over.
      runbook: docs/operations.md#countersignlockeddown
  - alert: CountersignGlassBroken
    expr: max(countersign_glass_broken) == 1
    labels: {severity: critical}
    annotations:
      summary: 'For one hour, people need no signatures: somebody has broken the glass'
      description: The condition GlassBroken of the environment default says who did it, and why.
      runbook: docs/operations.md#countersignglassbroken
  - alert: CountersignAgentNotHeld
    expr: min by (agent) (countersign_agent_held) == 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'Agent {{ $labels.agent }} has rights that bypass Countersign'
      description: 'The condition Held of the AgentIdentity says what it could do, and which binding grants it.'
      runbook: docs/operations.md#countersignagentnotheld
  - alert: CountersignTooFewReviewers
    expr: min by (environment) (countersign_environment_satisfiable) == 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: 'Too few people could sign for the environment {{ $labels.environment }}'
      description: 'Nobody signs for their own agent or change, so one person more is needed than must sign.'
      runbook: docs/operations.md#countersigntoofewreviewers
  - alert: CountersignProtectionWeakened
    expr: sum by (kind) (increase(countersign_protection_weakened_total[15m])) > 0
    labels: {severity: info}
    annotations:
      summary: 'Somebody removed protection or registered a key ({{ $labels.kind }})'
      description: This may be in order. The Event names the object.
      runbook: docs/operations.md#countersignprotectionweakened
  - alert: CountersignNamespacesLeft
    # The second half: the first time in a process's life, when there is no value before to rise from.
    expr: >-
      sum by (environment) (increase(countersign_namespaces_left_total[15m])) > 0
      or sum by (environment) (countersign_namespaces_left_total unless countersign_namespaces_left_total offset 15m) > 0
    labels: {severity: warning}
    annotations:
      summary: 'Namespaces have left the environment {{ $labels.environment }}'
      description: 'Somebody changed their labels, or the environment''s selector. An Event on each namespace says what it lost.'
      runbook: docs/operations.md#countersignnamespacesleft
  - alert: CountersignNotificationsFail
    expr: max(countersign_notification_addresses_failing) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'Some people do not hear of change requests'
      description: 'An address for notifications is invalid, or its server takes no messages. The operator''s log names it.'
      runbook: docs/operations.md#countersignnotificationsfail
