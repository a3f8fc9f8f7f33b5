"""The manifests of a control plane, as kubeadm writes them."""

from __future__ import annotations

from pathlib import Path

_DATA = Path(__file__).parent.parent / "data" / "static_pods"
ETCD = """\
metadata:
  name: etcd
  namespace: kube-system
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls=https://{address}:2379
    - --data-dir=/var/lib/etcd
    - --initial-advertise-peer-urls=https://{address}:2380
    - --initial-cluster={name}=https://{address}:2380
    - --listen-client-urls=https://127.0.0.1:2379,https://{address}:2379
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --name={name}
    volumeMounts:
    - mountPath: /var/lib/etcd
      name: etcd-data
  volumes:
  - hostPath:
      path: /var/lib/etcd
    name: etcd-data
"""
TEXTS = {file.stem: file.read_text() for file in _DATA.glob("kube-*.yaml")}


def of(name: str, address: str) -> dict[str, bytes]:
    """Return the content of each manifest by its path."""
    texts = {**TEXTS, "etcd": ETCD.format(name=name, address=address)}
    return {f"/etc/kubernetes/manifests/{component}.yaml": text.encode() for component, text in texts.items()}
