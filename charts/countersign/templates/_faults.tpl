{{- /* Each template returns a YAML list of error messages, which is empty if nothing is wrong. */}}

{{- /* Values that conflict with each other. */}}
{{- define "countersign.faults.values" -}}
{{- $faults := list -}}
{{- $environment := .Values.default -}}
{{- if and (hasKey .Values "enabled") (not .Values.enabled) -}}
{{- $faults = append $faults "enabled=false works only as the condition of a dependency. Add that condition to the parent's Chart.yaml, or remove the value." -}}
{{- end -}}
{{- if and .Values.apiServerClient.ca (not .Values.apiServerClient.commonNames) -}}
{{- $faults = append $faults "apiServerClient.ca needs apiServerClient.commonNames: the CA also issues certificates to other clients. List the common names of the API server's client certificate." -}}
{{- end -}}
{{- if and .Values.apiServerClient.commonNames (not .Values.apiServerClient.ca) -}}
{{- $faults = append $faults "apiServerClient.commonNames does nothing without apiServerClient.ca: set it to the CA of the API server's client certificate (PEM), or remove the names." -}}
{{- end -}}
{{- $narrowed := list -}}
{{- range $name := list "from" "metricsFrom" "apiServer" -}}
{{- if index $.Values.networkPolicy $name -}}{{- $narrowed = append $narrowed (printf "networkPolicy.%s" $name) -}}{{- end -}}
{{- end -}}
{{- if and $narrowed (not .Values.networkPolicy.enabled) -}}
{{- $faults = append $faults (printf "%s: no NetworkPolicy is created with networkPolicy.enabled=false. Set it to true, or remove these values." (join ", " $narrowed)) -}}
{{- end -}}
{{- if and (not .Values.image.repository) (not .Values.outOfCluster.url) -}}
{{- $faults = append $faults (printf "image.repository is empty, and this chart has no default image. Build one (%sinstallation/install.md) and set it: --set image.repository=registry.example.com/countersign" (include "countersign.manual" .)) -}}
{{- end -}}
{{- if and (include "countersign.wholeImage" .) (or .Values.image.tag .Values.image.digest) -}}
{{- $faults = append $faults (printf "image.repository (%s) already includes a tag or digest. Remove that from image.repository, or set image.tag and image.digest to \"\"." .Values.image.repository) -}}
{{- end -}}
{{- if .Values.outOfCluster.url -}}
{{- if $narrowed -}}
{{- $faults = append $faults (printf "%s: there are no pods to restrict with outOfCluster.url, which runs the webhook and the operator outside the cluster. Remove one of these values." (join ", " $narrowed)) -}}
{{- end -}}
{{- if .Values.authorizer.clusterIP -}}
{{- $faults = append $faults "authorizer.clusterIP: there is no Service with outOfCluster.url, and the authorizer's files name that URL. Remove one of these values." -}}
{{- end -}}
{{- range $name, $chosen := dict "webhook.autoscaling.enabled" .Values.webhook.autoscaling.enabled "webhook.hostNetwork" .Values.webhook.hostNetwork -}}
{{- if $chosen -}}
{{- $faults = append $faults (printf "%s applies to pods, and there are none with outOfCluster.url, which runs the webhook and the operator outside the cluster. Remove one of these values." $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and .Values.webhook.hostNetwork (eq (int .Values.webhook.port) 10250) -}}
{{- $faults = append $faults "webhook.port: the kubelet uses 10250 on every node. With webhook.hostNetwork, choose another port, such as 10290." -}}
{{- end -}}
{{- with .Values.webhook.autoscaling -}}
{{- if and .enabled (gt (int .minReplicas) (int .maxReplicas)) -}}
{{- $faults = append $faults (printf "webhook.autoscaling: minReplicas (%d) is more than maxReplicas (%d). Raise one or lower the other." (int .minReplicas) (int .maxReplicas)) -}}
{{- end -}}
{{- end -}}
{{- range $process := list "webhook" "operator" "page" -}}
{{- $own := index $.Values $process | default dict -}}
{{- $replicas := include "countersign.replicas" $own | int -}}
{{- $needed := dig "podDisruptionBudget" "minAvailable" 0 $own | int -}}
{{- if and (include "countersign.hasBudget" $own) (ge $needed $replicas) -}}
{{- $faults = append $faults (printf "%s.podDisruptionBudget.minAvailable (%d) would block every node drain with %d replicas. Lower it, or add replicas." $process $needed $replicas) -}}
{{- end -}}
{{- end -}}
{{- if and (.Values.staticManifest).enabled (eq .Values.staticManifest.folder .Values.authorizer.folder) -}}
{{- $faults = append $faults (printf "staticManifest.folder is also authorizer.folder (%s), whose YAML the API server would read as policies, and fail to start. Choose another folder." .Values.authorizer.folder) -}}
{{- end -}}
{{- if hasSuffix ".localhost" ((.Values.page).host | default "") -}}
{{- $faults = append $faults "page.host: any program on a reviewer's machine could serve a fake web UI at a localhost name, and obtain approvals. Use a host name with a dot that only you serve." -}}
{{- end -}}
{{- if not (hasKey $environment "ownWork") -}}
{{- $faults = append $faults "default.ownWork is null, which an upgrade can turn back into the default. To turn own work off, set it to \"\"." -}}
{{- end -}}
{{- if and $environment.peopleConfirm (eq $environment.protectFrom "Agents") -}}
{{- $faults = append $faults "default.peopleConfirm: people need no approval with default.protectFrom=Agents. Set that to People, or remove peopleConfirm." -}}
{{- end -}}
{{- range $exception := $environment.except -}}
{{- if and (eq $exception.kind "ServiceAccount") (not $exception.namespace) -}}
{{- $faults = append $faults (printf "default.except: the ServiceAccount %s needs its namespace." $exception.name) -}}
{{- end -}}
{{- if and (ne $exception.kind "ServiceAccount") $exception.namespace -}}
{{- $faults = append $faults (printf "default.except: the %s %s cannot have a namespace. Remove that field." $exception.kind $exception.name) -}}
{{- end -}}
{{- end -}}
{{- range $requirement := ($environment.selector).matchExpressions -}}
{{- $wants := has $requirement.operator (list "In" "NotIn") -}}
{{- if and $wants (not $requirement.values) -}}
{{- $faults = append $faults (printf "default.selector: %s of the label %s needs values." $requirement.operator $requirement.key) -}}
{{- end -}}
{{- if and (not $wants) $requirement.values -}}
{{- $faults = append $faults (printf "default.selector: %s of the label %s takes no values. Remove them." $requirement.operator $requirement.key) -}}
{{- end -}}
{{- end -}}
{{- range $kind := $environment.resources -}}
{{- if and (eq $kind.group "") (eq $kind.resource "pods") (eq $environment.protectFrom "Everyone") -}}
{{- $faults = append $faults "default.resources lists pods while default.protectFrom is Everyone: kubelets could then never finish deleting a pod. Remove pods from the list, or set default.protectFrom=People." -}}
{{- end -}}
{{- if and (eq $kind.group "") (eq $kind.resource "secrets") (ne $environment.protectFrom "Agents") (not (has $.Release.Namespace ($environment.exclude | default list))) -}}
{{- $faults = append $faults (printf "default.resources lists secrets while default.protectFrom is %s: Helm deletes old releases of its own, which are Secrets in %s, so upgrades and repairs would require approval. Add %s to default.exclude (agents change nothing there in any case)." $environment.protectFrom $.Release.Namespace $.Release.Namespace) -}}
{{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end -}}

{{- /* Objects in this cluster that conflict with the installation. */}}
{{- define "countersign.faults.cluster" -}}
{{- $faults := list -}}
{{- $asked := lookup "v1" "Namespace" "" "kube-system" -}}
{{- $version := .Capabilities.KubeVersion.Version -}}
{{- if semverCompare "<1.34.0-0" $version -}}
{{- $faults = append $faults (printf "Kubernetes %s is too old: Countersign needs 1.34 or newer, because its admission policies can crash an older API server (https://github.com/kubernetes/kubernetes/issues/135757). %s" $version (empty $asked | ternary "If your cluster is newer, say so with --kube-version: helm template does not ask it." "Upgrade the cluster first.")) -}}
{{- end -}}
{{- if and $asked (not (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1")) -}}
{{- range $name := list "podMonitor" "prometheusRule" -}}
{{- if (index $.Values $name).enabled -}}
{{- $faults = append $faults (printf "%s.enabled needs the Prometheus operator, whose kinds (monitoring.coreos.com/v1) this cluster does not have. Install it first, or remove the value." $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $role := lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" "countersign-operator" -}}
{{- if $role -}}
{{- $by := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $role -}}
{{- $in := dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" $role -}}
{{- if and $by (or (ne $by .Release.Name) (ne $in .Release.Namespace)) -}}
{{- $faults = append $faults (printf "Countersign is already installed, as the release %s in the namespace %s, and a cluster can have only one. Upgrade that (helm upgrade %s -n %s), or uninstall it first (helm uninstall %s -n %s)." $by $in $by $in $by $in) -}}
{{- end -}}
{{- $binding := lookup "rbac.authorization.k8s.io/v1" "ClusterRoleBinding" "" "countersign-operator" -}}
{{- $at := "" -}}
{{- range dig "subjects" list $binding -}}{{- $at = .namespace -}}{{- end -}}
{{- if and (not $by) $at (ne $at .Release.Namespace) -}}
{{- $faults = append $faults (printf "Countersign is already installed in the namespace %s without Helm, and a cluster can have only one. Remove it first: run kubectl delete -f on the manifests that installed it." $at) -}}
{{- end -}}
{{- end -}}
{{- with lookup "v1" "Namespace" "" (printf "%s-history" (trunc 55 .Release.Namespace)) -}}
{{- if ne (dig "metadata" "annotations" "meta.helm.sh/release-name" $.Release.Name .) $.Release.Name -}}
{{- $faults = append $faults (printf "An earlier installation left its history namespace behind. Let this release adopt it: kubectl annotate namespace %s --overwrite meta.helm.sh/release-name=%s" .metadata.name $.Release.Name) -}}
{{- end -}}
{{- end -}}
{{- if .Capabilities.APIVersions.Has "kube-countersign.dev/v1alpha1/AgentIdentity" -}}
{{- $agents := list -}}
{{- range $identity := (lookup "kube-countersign.dev/v1alpha1" "AgentIdentity" "" "").items -}}
{{- range $subject := $identity.spec.subjects -}}
{{- $account := and (eq $subject.kind "ServiceAccount") (eq $subject.namespace $.Release.Namespace) (has $subject.name (list "*" "countersign-webhook" "countersign-operator" "countersign-page")) -}}
{{- $group := and (eq $subject.kind "Group") (eq $subject.name (printf "system:serviceaccounts:%s" $.Release.Namespace)) -}}
{{- if or $account $group -}}{{- $agents = append $agents $identity.metadata.name -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- with $agents -}}
{{- $faults = append $faults (printf "The ServiceAccounts of the namespace %s are registered as agents (AgentIdentity %s), so Countersign would deny its own requests. Install it into a namespace of its own: --namespace countersign --create-namespace." $.Release.Namespace (uniq . | join ", ")) -}}
{{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end -}}
