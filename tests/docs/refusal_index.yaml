# Which section of docs/refused.md explains which refusal: a heading, and words of each refusal.
# `…` stands for any text. docs/messages.md shows the whole refusals, as the code says them.
Requests that mean nothing to Countersign:
- "DRY RUN: … A dry run writes no change request"
- "NO SUCH OBJECT: … was deleted, or a new object has its name"
- people cannot sign for a generated
- "REFUSED: Countersign does not know how to decide"
- "REFUSED: The deletion names no object with a UID"
- … does not contain both the old and the new object
- … does not contain the objects that it changes
- The Approval is missing from the review
Suspended:
- The suspension … is in force
A StatefulSet that deletes its claims:
- set persistentVolumeClaimRetentionPolicy to Retain
- Agents may not set a StatefulSet's persistentVolumeClaimRetentionPolicy to Delete
- Scaling down would delete volume claims of this StatefulSet without signatures
Fields that delete data:
- Agents may not add ownerReferences to existing objects, or to new objects that hold data
- Agents may not remove finalizers that protect data
- Agents may not write volumes that delete their disk
- Agents may not change the claim of a volume
- Agents may not write the label or annotation kube-countersign.dev/kept
- Agents may not write snapshot contents that delete their snapshot
- Agents may not write the status of this kind, since controllers act on it
- Agents may not finalize namespaces
Flux and Argo CD:
- Agents may not change what Flux applies or prunes
- Agents may not change what Argo CD applies or prunes
- Agents may not change a source from which Flux may deploy
- Resuming what somebody else suspended requires approval
A Secret that is not kept:
- Nobody can undo the end of this Secret's values
An account that is stronger than an agent:
- may do more than Countersign allows agents
- Agents may not enter pods that hold Secrets
- A token in a Secret never ends
- Agents may not change the ServiceAccount of a token Secret
- People must sign for this …, and can
- There is no such pod. Read the list
- Agents may not get tokens of built-in controllers
- Pods may not run under the account of a built-in controller
- Agents may not write ControllerRevisions
An account that a cloud trusts:
- A cloud trusts this ServiceAccount
Another agent's account:
- another agent, since the person you work for could then sign alone
Access to nodes and the control plane:
- Agents may not run pods that reach into the node
- Agents may not create volumes on a node's own file system
- Agents may not call a kubelet through the API server
- Agents may not enter the pods of the control plane
- Agents may not enter pods that reach into their node
Roles, certificates and other logins:
- Agents may not bind roles with rights that Countersign refuses agents
- Agents may not write roles with rights that Countersign refuses agents
- Agents may not write ClusterRoles that aggregate, or are aggregated, by labels
- Agents may not write bootstrap tokens
- Agents may not change the ConfigMaps aws-auth and extension-apiserver-authentication
- Agents may not request, approve or sign certificates that work as a login
Settings that decide over everybody's requests:
- Agents may not write FlowSchemas or PriorityLevelConfigurations
- Agents may not create webhooks for kube-countersign.dev, authentication.k8s.io or authorization.k8s.io, or for all API groups
- Agents may not write APIServices
- "countersign authorizer: agents may not …"
- the server has received too many requests and has asked us to try again later
Emptying a protected namespace:
- Agents may not delete whole collections (deletecollection) here
- Agents may not scale to zero here
- Agents may not change the spec of a CustomResourceDefinition
Countersign's settings:
- Agents never create, change or delete …
- Agents may not change Countersign's roles and their bindings
- Agents write nothing in Countersign's own namespace
You cannot sign this change request:
- a second person has to sign
- … is in none of the teams that may sign here
- … is not a username of any Reviewer
- Agents cannot create Approvals, even with a valid signature
The signature does not count:
- The signature does not match the text
- The key … made this signature, but is not registered for …
- The key … of … expired at …
Too late, or already signed:
- The change request … has ended
- Nobody may change an Approval
Tokens of agents:
- Reviewers may not get tokens of agents that other people run
Owners and marks of a namespace:
- Namespaces and Countersign's own objects may not get ownerReferences
- Only Countersign writes the label kube-countersign.dev/protected
- Only Countersign writes the annotation kube-countersign.dev/created-by
- Agents may not set the label kube-countersign.dev/accounts
What Countersign is made of:
- … kept by Countersign's operator
- The webhook configuration countersign is not what Countersign's operator wrote
- Countersign's CustomResourceDefinitions have no conversion webhook
- The API kube-countersign.dev …
- The ClusterRole countersign-operator gets no ownerReferences
- Countersign's guards would stay without its namespace
- Countersign's CustomResourceDefinitions are kept by its operator
Records of changes:
- In a ChangeRequest, only the annotation kube-countersign.dev/reason may change
- Only Countersign's operator deletes ChangeRequests and Approvals
- Only Countersign's operator writes the status of its objects
- Only Countersign's webhook creates ChangeRequests
Volumes that Countersign keeps:
- Countersign keeps this volume
- Countersign's operator may change only the reclaim policy
Settings that are not accepted:
- "There must be one more, since nobody may sign for their own request or agent: first register another Reviewer"
- Only a human may break the glass
- may break the glass. Cluster administrators have it
- You must announce broken glass
- Only the environment 'default' may have spec.glass
- spec.glass.by must be your own username
