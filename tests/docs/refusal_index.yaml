# The sections of docs/reference/denials-explained.md, in the page's order, with a few words of each denial that they explain.
# `…` stands for any text. `make generate` writes each message's first sentence into the page, in the order of these excerpts.
Waiting for approval:
- "WAITING FOR HUMAN SIGNATURES: …"
Blocked by another request:
- "BLOCKED BY ANOTHER REQUEST: …"
Waiting for your confirmation:
- "WAITING FOR A PERSON'S TOUCH: …"
Rejected by a reviewer:
- "REJECTED BY A HUMAN: …"
Withdrawn:
- "WITHDRAWN BY YOU: … Stop"
The data is not retained yet:
- "SIGNED, BUT NOT KEPT YET: …"
- NOT KEPT YET. Retry in
The history cannot be written:
- "APPROVED, BUT THE HISTORY CANNOT BE WRITTEN: …"
No copy for undo:
- NO COPY FOR UNDO. … The person you work for can make this change.
The object cannot be read whole:
- Countersign cannot read the object whole, because
Too many open change requests:
- "TOO MANY OPEN CHANGE REQUESTS: …"
Locked down:
- "LOCKED DOWN: tell the person you work for"
- A lockdown ends only when
Suspended:
- AGENT SUSPENDED … Stop your task
- This agent is suspended
- A suspended agent has no write access
- The suspension … is in force
Countersign could not decide:
- failed calling webhook …/tell-a-human
- Countersign cannot decide on this request
- COUNTERSIGN COULD NOT DECIDE
Dry run:
- "DRY RUN: … A dry run creates no change request"
- "DRY RUN: … is pending: ask a reviewer to decide on it"
The agent is not registered:
- only a registered agent can request that
The object is missing or has no name:
- "NO SUCH OBJECT: … was deleted, or a new object has its name"
- reviewers cannot approve a generated
A Helm release that the agent cannot uninstall:
- A person must uninstall this release
- An agent creates a pre-delete or post-delete hook only
The object is already being deleted:
- "ALREADY BEING DELETED: … is terminating"
Malformed admission requests:
- "REFUSED: Countersign has no rule for"
- "REFUSED: The deletion names no object with a UID"
- … does not contain both the old and the new object
- … does not contain the objects that it changes
- The Approval is missing from the review
- This version of Countersign has no rule for
A StatefulSet that deletes its PVCs:
- set persistentVolumeClaimRetentionPolicy to Retain
- Agents may not set a StatefulSet's persistentVolumeClaimRetentionPolicy to Delete
- Scaling down would delete PVCs of this StatefulSet without approval
A custom resource that Countersign may not read:
- but no change request can be opened
Fields that delete data:
- Agents may not add ownerReferences to existing objects, or to new objects that hold data
- Agents may not create a protected object with this owner, or leave it only such owners
- Agents may not remove a version of a CRD
- Agents may not give a CRD its own spec.names.listKind
- Agents may not put ownerReferences into volumeClaimTemplates
- Agents may not name Kubernetes' controllers as the field manager of a PVC
- Agents may not remove finalizers that protect data
- Agents may not remove this custom resource's finalizers
- Agents may not make a PersistentVolume delete its disk
- Agents may not change which PVC a PersistentVolume is bound to
- Agents may not write the label or annotation kube-countersign.dev/kept
- Agents may not make a VolumeSnapshotContent delete its snapshot
- Agents may not annotate pods with
- Agents may not make CloudNativePG drop a database
- Agents may not write the status of this kind, since controllers act on it
- Agents may not finalize namespaces
Flux and Argo CD:
- Agents may not change what Flux applies or prunes
- Agents may not change what Argo CD applies or prunes
- Agents may not change a source from which Flux may deploy
- Another object may use this source
- Resuming an object that somebody else suspended requires approval
A label or annotation that deletes:
- This label or annotation can make another tool delete data
- each part requires its own approval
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
- Changing the Pod Security level that a namespace enforces
- Create the namespace without that label, and then add it
- Agents may not call a kubelet through the API server
- Agents may not exec into control plane pods
- Agents may not exec into pods that have host access
Roles, certificates and other credentials:
- Agents may not bind roles that grant permissions which agents may not have
- Agents may not write roles that grant permissions which agents may not have
- Agents may grant starting pods only in a namespace whose label enforces the Pod Security level
- Agents may not grant writes with a ClusterRole or ClusterRoleBinding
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
- is not a person. The reviewer has to create the Approval
- has the username …, which belongs to an agent
- has the username …, which does not belong to a person
- You are …, but the Approval names
- There is no Reviewer …. Find your Reviewer's name
You cannot confirm this change request:
- cannot be confirmed by its requester
- who requested this change, can confirm it
The signature does not count:
- The signature does not match the text
- The key … made this signature, but is not registered for …
- The key … of … expired at …
- The key … of … does not count
- The signature does not match the list in spec.statements
- The signature covers a list of change requests
- The signature was made for …, not for
- The signature cannot be read
The key or the signature's format is not accepted:
- This environment accepts only SSH hardware keys
- The web UI accepts only passkeys
- The passkey did not verify its user
- The hardware key signed without a touch
- The hardware key answered with flags
- The signature was made with a key that is not accepted
- The signature uses SHA-1
- The hash … is not accepted, only sha256 and sha512
- key signs with …, and this signature says
- SSHSIG version … is not accepted
- The signature has data in its reserved field
- cannot be verified with this build of OpenSSL
The request has ended, or you have already approved it:
- The change request … has ended
- The change request … expired at …. Run the denied command again
- The Approval was created after the change request expired
- has already approved …, and each person counts once
- Nobody may change an Approval
The change request is missing or invalid:
- There is no change request …. Copy the name
- The change request … belongs to another cluster
- The statement in … contradicts its other fields
- Approvals, which is the limit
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
- named countersign… are kept by Countersign's operator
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
- The namespace countersign-history holds the copies that `undo` restores
RoleBindings in the history's namespace:
- This RoleBinding could give access to the copies of Secrets
Another webhook removes labels or annotations:
- Countersign cannot store this for `undo`, because a mutating webhook or policy
- Nobody can approve this deletion, because a mutating webhook or policy
Retained volumes:
- Countersign retains this PersistentVolume
- Countersign retains the disk of this bound PersistentVolume
- Countersign holds this PersistentVolume
- Countersign's operator may change only the reclaim policy
- Countersign's operator may write the status of a PersistentVolume
Invalid custom resources:
- "There must be one more than required, because nobody may approve their own request"
- Only a human may use break-glass
- may use break-glass. Cluster administrators have that verb
- Break-glass must be announced
- Only the ProtectedEnvironment 'default' may have spec.glass
- Set spec.glass.by to your own username
- Registering a Reviewer requires approval, but the ProtectedEnvironment `default`
