"""Create nodes as pods of an existing cluster, for clusters that are larger than one machine.

The existing cluster is the "host cluster". The cluster whose nodes are its pods is "nested" in it,
and has one namespace there. Start with `provider.py`.

Each node is a privileged pod. The script images/pod/computer.sh boots a machine inside the pod,
which can be killed, frozen and started again while the pod keeps running. The pods share a private
network, in which nodes have the same addresses as with other providers.
"""
