# Upgrades a kubeadm cluster by one minor version, one node at a time. Kubernetes must know each node by its name in
# the inventory. Try it: kubedrill scenario maintenance --runbook examples/runbook/upgrade-cluster.yml --upgrade-to 1.34
- name: Upgrade all nodes, the control planes first
  hosts: control_plane:workers
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    minor: "1.34"
    is_control_plane: "{{ 'control_plane' in group_names }}"
    is_first: "{{ inventory_hostname == groups['control_plane'][0] }}"
  tasks:
    - name: Read the node's version, and whether it is cordoned
      ansible.builtin.command: kubectl get node {{ inventory_hostname }} --output=json
      delegate_to: localhost
      become: false
      changed_when: false
      register: state
      until: state is succeeded
      retries: 30

    # An interrupted run leaves its node cordoned. The next run must finish that one before it drains another.
    - name: Skip a node that is done
      ansible.builtin.meta: end_host
      vars:
        node: "{{ state.stdout | from_json }}"
      when: node.status.nodeInfo.kubeletVersion.startswith("v" ~ minor ~ ".") and "unschedulable" not in node.spec

    # Each minor version has its own repository.
    - name: Switch apt's source
      ansible.builtin.replace:
        path: /etc/apt/sources.list.d/kubernetes.list
        regexp: /v1\.\d+/
        replace: /v{{ minor }}/

    - name: Install kubeadm
      ansible.builtin.apt:
        name: kubeadm={{ minor }}.*
        update_cache: true
        allow_change_held_packages: true

    # Its checks fail while the control plane restarts, as it may after an interrupted run. They change nothing.
    - name: Upgrade the node with kubeadm
      ansible.builtin.shell: kubeadm upgrade {{ 'apply --yes $(kubeadm version -o short)' if is_first else 'node' }}
      register: kubeadm
      until: "'preflight checks failed' not in kubeadm.stderr"
      retries: 6

    # kubeadm does not wait for them, and a node without kube-proxy misses the pods that a drain moves.
    - name: Wait for kube-proxy and CoreDNS
      ansible.builtin.command: kubectl --namespace kube-system rollout status {{ item }} --timeout=5m
      loop: [daemonset/kube-proxy, deployment/coredns]
      delegate_to: localhost
      become: false
      when: is_control_plane
      changed_when: false
      register: rollout
      until: rollout is succeeded or 'NotFound' in rollout.stderr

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
      register: drain
      until: drain is succeeded

    - name: Install the kubelet
      ansible.builtin.apt:
        name: ["kubelet={{ minor }}.*", "kubectl={{ minor }}.*"]
        allow_change_held_packages: true

    - name: Hold the packages again
      ansible.builtin.command: apt-mark hold kubeadm kubelet kubectl

    - name: Restart the kubelet
      ansible.builtin.systemd_service:
        name: kubelet
        state: restarted
        daemon_reload: true

    # A new kubelet may restart the static pods, while the node shows Ready.
    - name: Wait for etcd and the API server
      ansible.builtin.shell: |
        cd /etc/kubernetes
        for _ in $(seq 15); do
          # A control plane with an external etcd has no member.
          [ ! -e manifests/etcd.yaml ] || etcdctl endpoint health --cluster \
            --cacert pki/etcd/ca.crt --cert pki/etcd/peer.crt --key pki/etcd/peer.key || exit 1
          curl --fail --silent --insecure --max-time 5 https://127.0.0.1:6443/readyz || exit 1
          sleep 1
        done
      when: is_control_plane
      changed_when: false
      register: health
      until: health is succeeded
      retries: 100
      delay: 3

    - name: Wait until the node is Ready, and uncordon it
      ansible.builtin.shell: |
        node=node/{{ inventory_hostname }}
        kubectl wait $node --timeout=5m --for=condition=Ready && kubectl uncordon $node
      delegate_to: localhost
      become: false
      register: uncordon
      until: uncordon is succeeded
