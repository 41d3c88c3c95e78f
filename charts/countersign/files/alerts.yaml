# The groups of the PrometheusRule (prometheusRule.enabled), in Prometheus' format. docs/operations.md has a runbook for each alert.
# Only the operator's leader reports some gauges. keep_firing_for keeps their alerts from resolving while the Lease moves or a scrape fails.
groups:
- name: countersign
  rules:
  - alert: CountersignWebhookUnreachable
    expr: max(countersign_webhook_unreachable) == 1
    for: 1m
    keep_firing_for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'The API server gets no answer from Countersign''s webhook'
      description: 'All protected changes are denied, even approved ones, and so is every exec of an agent. Ordinary work continues, but is not recorded for undo. Read the condition InForce of the ProtectedEnvironment default, and check the webhook''s pods.'
      runbook: docs/operations.md#countersignwebhookunreachable
  - alert: CountersignReplicaDown
    # Under any other job name, a replica is known by the metrics that it has served.
    expr: >-
      up{job=~"(.+/)?countersign(-webhook|-operator)?"} == 0
      or (up == 0 and on (job, instance, pod) last_over_time(countersign_build_info[1d]))
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: '{{ or $labels.pod $labels.instance }} of Countersign does not answer'
      description: 'One more failure or node drain may cause an outage. Check the pod''s events and log.'
      runbook: docs/operations.md#countersignreplicadown
  - alert: CountersignCannotDecide
    expr: sum by (cause) (increase(countersign_undecided_total[5m])) > 0
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: 'Countersign denies protected changes because it cannot decide on them ({{ $labels.cause }})'
      description: 'The cause is a fault or an outage, not a rule. Read the reason for each denial in the webhook''s log.'
      runbook: docs/operations.md#countersigncannotdecide
  - alert: CountersignMemoryStale
    expr: max by (pod, resource) (countersign_state_age_seconds) > 45
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.pod }} has received nothing about {{ $labels.resource }} for {{ $value | humanizeDuration }}'
      description: After 60 s (staleAfter), this pod denies all protected changes. Check its connection to the API server.
      runbook: docs/operations.md#countersignmemorystale
  - alert: CountersignWatchStopped
    expr: max(countersign_watch_stopped) == 1
    for: 1m
    keep_firing_for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'One of Countersign''s watches has stopped'
      description: 'New volumes may not be retained, and new permissions not be noticed. kubectl countersign doctor names the resource and the error.'
      runbook: docs/operations.md#countersignwatchstopped
  - alert: CountersignDecisionNotRecorded
    expr: sum by (pod) (increase(countersign_decisions_unrecorded_total[5m])) > 0
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.pod }} cannot write its decision log'
      description: 'The pod denies all protected changes, since it cannot record them. Check whether the node''s disk is full, or its log collector is stuck.'
      runbook: docs/operations.md#countersigndecisionnotrecorded
  - alert: CountersignHistoryUnwritable
    expr: max(countersign_history_unwritable) == 1
    for: 5m
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Countersign cannot write its history'
      description: 'What agents change now cannot be undone. They may not delete what others created, and deletions that were approved as restorable are blocked. Read the cause in the condition HistoryWritable of the ProtectedEnvironment default.'
      runbook: docs/operations.md#countersignhistoryunwritable
  - alert: CountersignHistorySkipped
    # A series begins with its first failure, which increase() does not see.
    # Kubernetes 1.38 deprecates the name that ends in _count.
    # If a call to a webhook NAME-copy fails, the webhook NAME makes the deletion wait.
    expr: |-
      sum by (name) (
        increase(apiserver_admission_webhook_fail_open_count{name=~".+[.]history[.]kube-countersign[.]dev", name!~".+-copy[.].+"}[15m]) > 0
        or (apiserver_admission_webhook_fail_open_count{name=~".+[.]history[.]kube-countersign[.]dev", name!~".+-copy[.].+"}
          unless last_over_time(apiserver_admission_webhook_fail_open_count[1h] offset 15m))
        or increase(apiserver_admission_webhook_fail_open_total{name=~".+[.]history[.]kube-countersign[.]dev", name!~".+-copy[.].+"}[15m]) > 0
        or (apiserver_admission_webhook_fail_open_total{name=~".+[.]history[.]kube-countersign[.]dev", name!~".+-copy[.].+"}
          unless last_over_time(apiserver_admission_webhook_fail_open_total[1h] offset 15m))
      ) > 0
    labels: {severity: warning}
    annotations:
      summary: 'The API server has allowed changes without an answer from {{ $labels.name }}'
      description: 'These changes may have no copy. If the webhook was neither down nor overloaded, an agent may be evading the history.'
      runbook: docs/operations.md#countersignhistoryskipped
  - alert: CountersignHistoryShareFilling
    expr: max by (agent) (countersign_history_share_used) > 0.5
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'The agent {{ $labels.agent }} has filled {{ $value | humanizePercentage }} of its share of the history'
      description: 'Once the share is full, the agent may not delete or overwrite what others created. See what it has destroyed with kubectl countersign changes.'
      runbook: docs/operations.md#countersignhistorysharefilling
  - alert: CountersignHistoryEvictsDeletions
    # An operator that has restarted reports 0, so look at what its predecessor reported too.
    expr: max(max_over_time(countersign_history_deletion_evicted_timestamp_seconds[1d]) > 0) > time() - 86400
    labels: {severity: warning}
    annotations:
      summary: 'The history has evicted copies of deleted objects before they expired'
      description: 'undo cannot restore these objects. kubectl countersign doctor says which deletions are incomplete. Raise the Helm values history.maxEntries and history.sizeMiB.'
      runbook: docs/operations.md#countersignhistoryevictsdeletions
  - alert: CountersignDecidesSlowly
    expr: histogram_quantile(0.99, sum by (le) (rate(countersign_decision_seconds_bucket[10m]))) > 2
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'One decision in a hundred takes more than {{ $value | humanizeDuration }}'
      description: After 8 s, the request is denied. Check the API server's latency, and whether the webhook has enough CPU.
      runbook: docs/operations.md#countersigndecidesslowly
  - alert: CountersignUnreadableReviews
    expr: sum by (code) (rate(countersign_webhook_unreadable_total[15m])) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'Somebody other than the API server posts to the webhook ({{ $labels.code }})'
      description: 'The webhook cannot parse these requests. Restrict its port with the value networkPolicy.from, and check that no proxy changes what the API server sends.'
      runbook: docs/operations.md#countersignunreadablereviews
  - alert: CountersignClockApart
    expr: max by (pod) (abs(countersign_clock_ahead_seconds)) > 30
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'The clocks of {{ $labels.pod }} and of the API server are {{ $value | humanizeDuration }} apart'
      description: Above five minutes, all protected changes are denied. Synchronise the nodes' clocks (NTP).
      runbook: docs/operations.md#countersignclockapart
  - alert: CountersignAuthorizerUndecided
    expr: sum by (cause) (increase(countersign_authorizer_undecided_total[5m])) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'The authorizer fails ({{ $labels.cause }})'
      description: Until it works again, the API server denies every request of an agent that it sends to the authorizer. Read the webhook's log.
      runbook: docs/operations.md#countersignauthorizerundecided
  - alert: CountersignNoLeader
    expr: absent(countersign_operator_leading == 1)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'Countersign''s operator has no leader'
      description: Existing protection stays. But admission policies are not repaired, certificates are not renewed, and new agents and environments are not protected. Check the operator's pods and log.
      runbook: docs/operations.md#countersignnoleader
  - alert: CountersignUpkeepLate
    # Without a leader, all operators report 0: CountersignNoLeader covers that.
    expr: time() - max(countersign_operator_last_success_timestamp_seconds) > 300 and max(countersign_operator_leading) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Countersign''s operator has not reconciled successfully for five minutes'
      description: 'New agents and environments may not be protected. Read what fails in the operator''s log.'
      runbook: docs/operations.md#countersignupkeeplate
  - alert: CountersignCertificateEnds
    expr: max(countersign_certificate_expiry_timestamp_seconds) - time() < 20 * 86400 and max(countersign_operator_leading) == 1
    for: 10m
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'The webhook''s certificate expires within 20 days, or its replacement is invalid'
      description: 'When it expires, all protected changes are denied. Read the condition CertificateGood of the ProtectedEnvironment default, and renew the certificate.'
      runbook: docs/operations.md#countersigncertificateends
  - alert: CountersignGuardTamperedWith
    # increase() misses the first repair, with which the series appears. And a series also appears after a failed scrape.
    # So a repair is new if the count differs from the last one known ten minutes ago. After a restart, the count may be
    # the same again: then the process is younger than ten minutes, or a successful scrape at that time lacked the series.
    expr: >-
      sum by (guard, what) (
      (last_over_time(countersign_guard_repairs_total[10m])
      unless last_over_time(countersign_guard_repairs_total[10m]) == last_over_time(countersign_guard_repairs_total[1d] offset 10m))
      or (countersign_guard_repairs_total and on (job, instance) process_start_time_seconds > time() - 10 * 60)
      or ((countersign_guard_repairs_total unless countersign_guard_repairs_total offset 10m) and on (job, instance) up offset 10m == 1)
      ) > 0
    labels: {severity: critical}
    annotations:
      summary: 'Somebody has changed or deleted Countersign''s admission object {{ $labels.guard }} ({{ $labels.what }})'
      description: 'The operator has restored it. Look up who did it in the API server''s audit log.'
      runbook: docs/operations.md#countersignguardtamperedwith
  - alert: CountersignLockedDown
    expr: max(countersign_locked_down) == 1
    keep_firing_for: 5m
    labels: {severity: critical}
    annotations:
      summary: Agents are locked down after tampering
      description: All their protected changes are denied, even approved ones. Investigate, then set spec.lockdownLifted of the ProtectedEnvironment default, which requires approval.
      runbook: docs/operations.md#countersignlockeddown
  - alert: CountersignGlassBroken
    expr: max(countersign_glass_broken) == 1
    keep_firing_for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'Break-glass is active: for one hour, people need no approval'
      description: The condition GlassBroken of the ProtectedEnvironment default says who used it, and why. To end it, remove spec.glass there.
      runbook: docs/operations.md#countersignglassbroken
  - alert: CountersignAgentNotHeld
    expr: min by (agent) (countersign_agent_held) == 0
    for: 15m
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Agent {{ $labels.agent }} has permissions that bypass Countersign'
      description: 'The condition Held of the AgentIdentity says what it could do, and which binding grants it. Remove those permissions.'
      runbook: docs/operations.md#countersignagentnotheld
  - alert: CountersignRequestWaiting
    expr: max(countersign_oldest_pending_request_age_seconds) > 4 * 3600
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'A change request has been pending for {{ $value | humanizeDuration }}'
      description: 'kubectl countersign list shows the pending requests. Ask a reviewer to approve or reject them.'
      runbook: docs/operations.md#countersignrequestwaiting
  - alert: CountersignTooFewReviewers
    expr: min by (environment) (countersign_environment_satisfiable) == 0
    for: 1h
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Too few reviewers are eligible in the environment {{ $labels.environment }}'
      description: 'Nobody may approve their own change or their own agent''s, so you need one more reviewer than required approvals. Register another Reviewer.'
      runbook: docs/operations.md#countersigntoofewreviewers
  - alert: CountersignReviewerKeysExpire
    expr: min by (environment) (countersign_environment_keys_expiry_timestamp_seconds) - time() < 14 * 86400
    for: 10m
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Expiring keys leave too few reviewers in the environment {{ $labels.environment }} in {{ $value | humanizeDuration }}'
      description: 'Renew them now, because that can require approval too. kubectl countersign doctor names the reviewers.'
      runbook: docs/operations.md#countersignreviewerkeysexpire
  - alert: CountersignProtectionWeakened
    expr: sum by (kind) (increase(countersign_protection_weakened_total[15m])) > 0
    labels: {severity: info}
    annotations:
      summary: 'Somebody removed protection or registered a key ({{ $labels.kind }})'
      description: Check that this was intended. A Kubernetes Event names the object.
      runbook: docs/operations.md#countersignprotectionweakened
  - alert: CountersignNamespacesLeft
    # CountersignGuardTamperedWith explains the expression.
    expr: >-
      sum by (environment) (
      (last_over_time(countersign_namespaces_left_total[15m])
      unless last_over_time(countersign_namespaces_left_total[15m]) == last_over_time(countersign_namespaces_left_total[1d] offset 15m))
      or (countersign_namespaces_left_total and on (job, instance) process_start_time_seconds > time() - 15 * 60)
      or ((countersign_namespaces_left_total unless countersign_namespaces_left_total offset 15m) and on (job, instance) up offset 15m == 1)
      ) > 0
    labels: {severity: warning}
    annotations:
      summary: 'Namespaces have left the environment {{ $labels.environment }}'
      description: 'Somebody changed their labels, or the environment''s selector. An Event on each namespace says what changed. Check that this was intended.'
      runbook: docs/operations.md#countersignnamespacesleft
  - alert: CountersignManyReleasedVolumes
    expr: max(countersign_released_volumes) > 50 or max(countersign_released_volumes_bytes) > 2 ^ 40
    for: 1h
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'More than 50 disks of deleted PVCs, or more than 1 TiB, are retained'
      description: 'They cost money, and count towards your quota of disks. Restore those that were deleted by mistake, and discard the others.'
      runbook: docs/operations.md#countersignmanyreleasedvolumes
  - alert: CountersignNotificationsFail
    expr: max(countersign_notification_addresses_failing) > 0
    for: 15m
    keep_firing_for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'Some notifications about change requests are not delivered'
      description: 'A notification address is invalid, or its server rejects messages. Find the address in the operator''s log, and correct it.'
      runbook: docs/operations.md#countersignnotificationsfail
