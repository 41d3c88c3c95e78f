# Which section of docs/reference/denials-explained.md explains which refusal: a heading, and words of each refusal.
# `…` stands for any text. docs/reference/denial-messages.md shows the whole refusals, as the code says them.
Dry run:
- "DRY RUN: … A dry run creates no change request"
The object is missing or has no name:
- "NO SUCH OBJECT: … was deleted, or a new object has its name"
- reviewers cannot approve a generated
Malformed admission requests:
- "REFUSED: Countersign has no rule for"
- "REFUSED: The deletion names no object with a UID"
- … does not contain both the old and the new object
- … does not contain the objects that it changes
- The Approval is missing from the review
Suspended:
- The suspension … is in force
A StatefulSet that deletes its PVCs:
- set persistentVolumeClaimRetentionPolicy to Retain
- Agents may not set a StatefulSet's persistentVolumeClaimRetentionPolicy to Delete
- Scaling down would delete PVCs of this StatefulSet without approval
Fields that delete data:
- Agents may not add ownerReferences to existing objects, or to new objects that hold data
- Agents may not create a protected object with this owner
- Agents may not remove finalizers that protect data
- Agents may not make a PersistentVolume delete its disk
- Agents may not change which PVC a PersistentVolume is bound to
- Agents may not write the label or annotation kube-countersign.dev/kept
- Agents may not make a VolumeSnapshotContent delete its snapshot
- Agents may not write the status of this kind, since controllers act on it
- Agents may not finalize namespaces
Flux and Argo CD:
- Agents may not change what Flux applies or prunes
- Agents may not change what Argo CD applies or prunes
- Agents may not change a source from which Flux may deploy
- Resuming an object that somebody else suspended requires approval
A label or annotation that deletes:
- This label or annotation can make another tool delete data
A Secret that is not recorded:
- Deleting or emptying this Secret cannot be undone
A privileged ServiceAccount:
- has more permissions than agents may have
- Agents may not exec into pods that use Secrets
- a token in a Secret cannot be approved
- Agents may not change the ServiceAccount of a token Secret
- This token requires approval
- There is no such pod. List the pods
- Agents may not get tokens of built-in controllers
- Pods may not use the ServiceAccount of a built-in controller
- Agents may not write ControllerRevisions
A ServiceAccount that a cloud trusts:
- This ServiceAccount has access to a cloud account
Another agent's ServiceAccount:
- another agent, because a sponsor could then approve their own agent's changes
Access to nodes and the control plane:
- Agents may not run pods with host access
- Agents may not create PersistentVolumes on a node's own file system
- Agents may not call a kubelet through the API server
- Agents may not exec into control plane pods
- Agents may not exec into pods that have host access
Roles, certificates and other credentials:
- Agents may not bind roles that grant permissions which agents may not have
- Agents may not write roles that grant permissions which agents may not have
- Agents may not write ClusterRoles that aggregate, or are aggregated, by labels
- Agents may not write bootstrap tokens
- Agents may not change the ConfigMaps aws-auth and extension-apiserver-authentication
- Agents may not request, approve or sign certificates that authenticate to the cluster
- "countersign authorizer: agents may not …"
Webhooks, APIServices and flow control:
- Agents may not write FlowSchemas or PriorityLevelConfigurations
- Agents may not create webhooks for kube-countersign.dev, authentication.k8s.io or authorization.k8s.io, or for all API groups
- Agents may not write APIServices
- Agents may not delete webhook configurations or remove webhooks from them
- the server has received too many requests and has asked us to try again later
Emptying a protected namespace:
- Agents may not delete whole collections (deletecollection)
- Agents may not scale this workload to zero
- Agents may not change the spec of a CustomResourceDefinition
Countersign's own configuration:
- Agents may not create, change or delete …
- Agents may not change Countersign's roles and their bindings
- Agents may not change Countersign's own namespace
You cannot approve this change request:
- and so cannot approve
- … is in none of the teams that may approve this change
- … is not a username of any Reviewer
- Agents cannot create Approvals, even with a valid signature
The signature does not count:
- The signature does not match the text
- The key … made this signature, but is not registered for …
- The key … of … expired at …
The request has ended, or you have already approved it:
- The change request … has ended
- Nobody may change an Approval
Tokens of other people's agents:
- Reviewers may not get tokens of agents that other people run
Owners, labels and annotations of a namespace:
- Namespaces and Countersign's own objects may not get ownerReferences
- Only Countersign writes the label kube-countersign.dev/protected
- Only Countersign writes the annotation kube-countersign.dev/created-by
- Agents may not set the label kube-countersign.dev/accounts
- Agents may not set Countersign's internal labels and annotations
Objects that Countersign's operator manages:
- … managed by Countersign's operator
- The webhook configuration countersign differs from what Countersign's operator wrote
- Countersign's CustomResourceDefinitions may not have a conversion webhook
- The API kube-countersign.dev …
- The ClusterRole countersign-operator may not have ownerReferences
- Deleting Countersign's namespace would leave
- Countersign's CustomResourceDefinitions are managed and upgraded by its operator
ChangeRequests and Approvals:
- In a ChangeRequest, only the annotation kube-countersign.dev/reason may change
- Only Countersign's operator deletes ChangeRequests and Approvals
- Only Countersign's operator writes the status of its objects
- Only Countersign's webhook creates ChangeRequests
- Only Countersign writes and deletes the stored decision log
Objects that `undo` needs:
- Countersign needs this object for `undo`, although no pod uses it
Retained volumes:
- Countersign retains this PersistentVolume
- Countersign's operator may change only the reclaim policy
Invalid custom resources:
- "There must be one more than required, because nobody may approve their own request"
- Only a human may use break-glass
- may use break-glass. Cluster administrators have that verb
- Break-glass must be announced
- Only the ProtectedEnvironment 'default' may have spec.glass
- Set spec.glass.by to your own username
- Registering a Reviewer requires approval, but the ProtectedEnvironment `default`
