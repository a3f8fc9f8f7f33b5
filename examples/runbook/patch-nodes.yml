# Patches and reboots the nodes of a kubeadm cluster, one at a time. Kubernetes must know each node by its name in
# the inventory. Try it: kubedrill scenario maintenance --runbook examples/runbook/patch-nodes.yml
- name: Patch all nodes
  hosts: control_plane:workers
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - name: Look for patches, and for a pending reboot
      ansible.builtin.shell: |
        apt-get --quiet update >/dev/null || exit
        apt-get --simulate upgrade | grep ^Inst || ls /var/run/reboot-required 2>/dev/null || true
      changed_when: false
      register: work

    - name: See whether the node is cordoned
      ansible.builtin.command: kubectl get node {{ inventory_hostname }} --output=jsonpath={.spec.unschedulable}
      delegate_to: localhost
      become: false
      changed_when: false
      register: cordon

    # An interrupted run leaves its node cordoned. The next run must finish that one before it drains another.
    - name: Skip a node that is done
      ansible.builtin.meta: end_host
      when: work.stdout == "" and cordon.stdout != "true"

    # CoreDNS has no PodDisruptionBudget, so a drain would evict all its pods on this node at once.
    - name: Drain the node
      ansible.builtin.shell: |
        node={{ inventory_hostname }} system="kubectl --namespace kube-system"
        kubectl cordon $node || exit
        pods=$($system get pods --selector k8s-app=kube-dns --field-selector spec.nodeName=$node --output=name) || exit
        for pod in $pods; do
          $system delete $pod && $system rollout status deployment/coredns --timeout=5m || exit
        done
        kubectl drain $node --ignore-daemonsets --timeout=5m
      delegate_to: localhost
      become: false

    - name: Upgrade its packages
      ansible.builtin.apt:
        update_cache: true
        upgrade: safe

    - name: See whether it needs a reboot
      ansible.builtin.stat:
        path: /var/run/reboot-required
      register: marker

    - name: Reboot
      ansible.builtin.reboot:
      when: marker.stat.exists

    # A node shows Ready all through a short reboot, so ask etcd and the API server themselves.
    - name: Wait for etcd and the API server
      ansible.builtin.shell: |
        cd /etc/kubernetes
        # A control plane with an external etcd has no member.
        [ ! -e manifests/etcd.yaml ] || etcdctl endpoint health --cluster \
          --cacert pki/etcd/ca.crt --cert pki/etcd/peer.crt --key pki/etcd/peer.key || exit 1
        curl --fail --silent --insecure --max-time 5 https://127.0.0.1:6443/readyz
      when: "'control_plane' in group_names"
      changed_when: false
      register: health
      until: health is succeeded
      retries: 100
      delay: 3

    # Until a controller manager leads again, Services keep the pods that the next drain evicts.
    - name: Wait until the controller manager renews its Lease
      ansible.builtin.shell: |
        renewed() {
          kubectl --namespace kube-system get lease kube-controller-manager --ignore-not-found \
            --output=jsonpath={.spec.renewTime}
        }
        before=$(renewed) && sleep 3 && after=$(renewed) || exit
        # Without leader election, there is no Lease.
        [ -z "$after" ] || [ "$after" != "$before" ]
      delegate_to: localhost
      become: false
      when: "'control_plane' in group_names"
      changed_when: false
      register: lease
      until: lease is succeeded
      retries: 40
      delay: 1

    - name: Read its boot ID
      ansible.builtin.command: cat /proc/sys/kernel/random/boot_id
      changed_when: false
      register: boot

    - name: Wait until its kubelet reports that ID, and uncordon the node
      ansible.builtin.shell: |
        node=node/{{ inventory_hostname }}
        kubectl wait $node --timeout=5m --for=jsonpath={.status.nodeInfo.bootID}={{ boot.stdout }} &&
          kubectl wait $node --timeout=5m --for=condition=Ready && kubectl uncordon $node
      delegate_to: localhost
      become: false
