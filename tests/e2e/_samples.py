"""A small valid object of each kind that the chart's roles let an agent write."""

import base64
import zlib

from tests.controlplane.objects import build_crd, claim, deployment, pod_spec, volume
from tests.jailbreak._workloads import certificate_request

_CONTAINER = {"metadata": {"labels": {"a": "b"}}, "spec": pod_spec()}
_JOB = {"suspend": True, "template": {"spec": pod_spec(restartPolicy="Never")}}
_SELECTED = {"selector": {"matchLabels": {"a": "b"}}, "template": _CONTAINER}
_DEVICES = {"devices": {"requests": [{"name": "a", "exactly": {"deviceClassName": "a"}}]}}
_RBAC = "rbac.authorization.k8s.io"
_BINDING = {
    "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": "does-not-exist"},
    "subjects": [{"apiGroup": _RBAC, "kind": "User", "name": "nobody"}],
}
_RULES = {"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}


def build_sample(resource, name, namespace):
    """Returns the object without `apiVersion` and `kind`. Raises KeyError for an unknown kind."""
    high, low = divmod(zlib.crc32(name.encode()) % 65536, 256)
    names = {
        "customresourcedefinitions": f"things.{name}.example.com",
        "ipaddresses": f"10.250.{high}.{low}",
    }
    event = {"involvedObject": {"namespace": namespace}, "reason": "Sample"}
    bodies = {
        "configmaps": {"data": {"key": "only copy"}},
        "secrets": {"data": {"key": base64.b64encode(b"only copy").decode()}},
        "endpoints": {"subsets": [{"addresses": [{"ip": "192.0.2.1"}]}]},
        "events": event,
        "limitranges": {
            "spec": {"limits": [{"type": "PersistentVolumeClaim", "max": {"storage": "1Ti"}}]}
        },
        "namespaces": {},
        "nodes": {},
        "persistentvolumeclaims": {"spec": claim()["spec"]},
        "persistentvolumes": {"spec": volume(name, remote=True, volumeMode="Block")["spec"]},
        "pods": {"spec": pod_spec()},
        "podtemplates": {"template": _CONTAINER},
        "replicationcontrollers": {"spec": {"replicas": 0, "template": _CONTAINER}},
        "resourcequotas": {"spec": {"hard": {"services.nodeports": "1"}}},
        "serviceaccounts": {"automountServiceAccountToken": False},
        "services": {"spec": {"clusterIP": "None"}},
        "controllerrevisions": {"revision": 1, "data": {"a": "b"}},
        "daemonsets": {"spec": {**_SELECTED, "template": _build_unschedulable_template()}},
        "deployments": {"spec": deployment(name, replicas=0)["spec"]},
        "replicasets": {"spec": {**_SELECTED, "replicas": 0}},
        "statefulsets": {"spec": deployment(name, replicas=0, kind="StatefulSet")["spec"]},
        "horizontalpodautoscalers": {
            "spec": {
                "maxReplicas": 2,
                "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "none"},
            }
        },
        "cronjobs": {
            "spec": {"schedule": "@yearly", "suspend": True, "jobTemplate": {"spec": _JOB}}
        },
        "jobs": {"spec": _JOB},
        "certificatesigningrequests": {
            "spec": {"signerName": "example.com/none", "usages": ["client auth"]}
        },
        "leases": {"spec": {"holderIdentity": "a"}},
        "endpointslices": {"addressType": "IPv4", "ports": [{"name": "a", "port": 80}]},
        "ingressclasses": {"spec": {"controller": "example.com/none"}},
        "ingresses": {"spec": {"rules": [{"host": "example.com"}]}},
        "ipaddresses": {"spec": {"parentRef": {"resource": "things", "name": "a"}}},
        "networkpolicies": {"spec": {"policyTypes": ["Ingress"]}},
        "servicecidrs": {"spec": {"cidrs": [f"10.251.{low}.0/24"]}},
        "runtimeclasses": {"handler": "none"},
        "poddisruptionbudgets": {"spec": {"minAvailable": 1}},
        "clusterrolebindings": _BINDING,
        "rolebindings": _BINDING,
        "clusterroles": _RULES,
        "roles": _RULES,
        "deviceclasses": {"spec": {}},
        "resourceclaims": {"spec": _DEVICES},
        "resourceclaimtemplates": {"spec": {"spec": _DEVICES}},
        "resourceslices": {
            "spec": {
                "driver": "none.example.com",
                "allNodes": True,
                "pool": {"name": name, "resourceSliceCount": 1},
            }
        },
        "priorityclasses": {"value": 1},
        "csidrivers": {"spec": {"attachRequired": False}},
        "csinodes": {"spec": {"drivers": [{"name": "none.example.com", "nodeID": "a"}]}},
        "csistoragecapacities": {"storageClassName": "none"},
        "storageclasses": {"provisioner": "example.com/none"},
        "volumeattachments": {
            "spec": {
                "attacher": "none.example.com",
                "nodeName": "none",
                "source": {"persistentVolumeName": "none"},
            }
        },
        "volumeattributesclasses": {"driverName": "none.example.com", "parameters": {"a": "b"}},
        "customresourcedefinitions": {"spec": build_crd("Thing", f"{name}.example.com")["spec"]},
        "things": {"spec": {"size": 1}},
    }
    sample = {"metadata": {"name": names.get(resource, name)}, **bodies[resource]}
    if resource == "certificatesigningrequests":
        sample["spec"]["request"] = certificate_request(name)
    return sample


def _build_unschedulable_template():
    return {**_CONTAINER, "spec": pod_spec(nodeSelector={"example.com/none": "true"})}
