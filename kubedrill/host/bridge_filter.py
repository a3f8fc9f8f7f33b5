"""The command that loads br_netfilter for the nodes, and leaves the host's bridges as they are.

The module shows the packets of every bridge to the firewall, whose rules from Docker drop those
that they do not know. So VMs on a bridge of the host would lose their network. Each network
namespace has its own switches for that.
"""

from __future__ import annotations

# Exists once the kernel has the module.
SWITCHES = "/proc/sys/net/bridge"
_SWITCH_OFF = f"echo 0 | tee {SWITCHES}/bridge-nf-call-* >/dev/null"
# If somebody else has loaded the module, the host's switches are theirs.
LOAD = ("sh", "-c", f"[ -e {SWITCHES} ] || {{ modprobe br_netfilter && {_SWITCH_OFF}; }}")
