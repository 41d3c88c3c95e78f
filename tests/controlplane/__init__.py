"""The clusters for the test suites, the demo and `make up`. `local` runs real etcd, kube-apiserver
and kube-controller-manager as plain processes, and `kind` is a kind cluster. The chart installs
Countersign on both.

Start reading at `cluster.py` (the API for tests) and `up.py` (the startup steps).
"""
