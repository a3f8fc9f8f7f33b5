"""kind (https://kind.sigs.k8s.io) with kubedrill's own binaries, for comparison.

kind is built from its Go module. Its node image is built from files of that module (read from the
module cache, never copied into this repository), and from the same binaries and images that our own
nodes have. So the comparison is between two ways to bring up the same Kubernetes. kind with its
published images would differ in more: other binaries, another network.

Our kind differs from the one that users get in two points, both in kind's favour: flannel is
applied as soon as the API responds (kind's own network waits for the end of `kubeadm init`), and no
image is pulled or loaded.

If kind cannot run on this machine by itself, it gets help, and the result of the benchmark names
that help:
- A Docker daemon that lacks a capability refuses --privileged. A script named `docker`, first in
  kind's PATH, then replaces that flag with the flags of our own nodes. In kind's nodes, cgroups are
  mounted again as writable, /dev/kmsg is a link to /dev/null, and without SYS_RESOURCE containerd
  leaves OOM scores as they are (images/kind/kubedrill-help).
- kind runs Envoy in front of several control planes. If Envoy's image is missing, HAProxy runs
  under its name.
- Under cgroup v1, the kubelet is configured to run all the same.
A machine that does not need this help does not get it.
"""
