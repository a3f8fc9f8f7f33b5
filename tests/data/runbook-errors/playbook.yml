- hosts: workers[0]
  gather_facts: false
  become: true
  ignore_errors: true
  vars: {word: abc, settings: {a: 1}}
  tasks:
  - {name: group in a template, debug: {msg: "{{ groups['kubernetes_control_plane'][0] }}"}}
  - {name: group in a condition, debug: {msg: x}, when: "inventory_hostname in groups.pis"}
  - {name: key of a variable, debug: {msg: "{{ settings.other }}"}}
  - {name: variable, command: "echo {{ kube_version }}"}
  - {name: variable in a condition, command: "true", when: "do_it | bool"}
  - {name: conditional, command: "true", when: word}
  - {name: parameter, deb822_repository: {name: x, state: absent, install_python_debian: true}}
  - {name: owner, file: {path: /tmp/x, state: directory, owner: etcd}}
  - {name: group of a file, file: {path: /tmp/x, state: directory, group: etcd}}
  - {name: chown, command: "chown -R etcd:etcd /tmp/x"}
  - {name: chgrp, command: "chgrp etcd /tmp/x"}
  - {name: sudo, shell: "sudo -u $(echo et)cd true"}
  - {name: file, file: {path: /etc/company/x.conf, mode: "0600"}}
  - {name: lineinfile, lineinfile: {path: /etc/company/x.conf, line: a}}
  - {name: slurp, slurp: {src: /etc/company/x.conf}}
  - {name: copy into, copy: {content: a, dest: /etc/company/x.conf}}
  - {name: copy from, copy: {src: /etc/company/x.conf, dest: /tmp/y, remote_src: true}}
  - {name: copy local, copy: {src: nothing.conf, dest: /tmp/y}}
  - {name: cp, command: cp /etc/company/x.conf /tmp}
  - {name: chdir, command: {cmd: ls, chdir: /opt/company}}
  - {name: service, service: {name: crio, state: restarted}}
  - {name: systemd, systemd: {name: crio, state: restarted}}
  - {name: systemctl, command: systemctl restart crio}
  - {name: apt, apt: {name: nfs-common}}
  - {name: apt-get, command: apt-get install -y nfs-common}
  - {name: command, command: cilium status}
  - {name: shell, shell: cilium status}
  - {name: bash, shell: {cmd: cilium status, executable: /bin/bash}}
  - {name: loop, command: "{{ item }}", loop: ["true", "cilium status"]}
  - {name: kubectl kubeconfig, command: kubectl --kubeconfig /home/anna/prod.conf get nodes}
  - {name: kubectl environment, command: kubectl get nodes, environment: {KUBECONFIG: /home/anna/prod.conf}}
  - {name: kubectl context, command: kubectl --context prod get nodes}
  - {name: module kubeconfig, kubernetes.core.k8s_info: {kind: Node, kubeconfig: /home/anna/prod.conf}, delegate_to: localhost}
  - {name: drain kubeconfig, kubernetes.core.k8s_drain: {name: x, kubeconfig: /home/anna/prod.conf}, delegate_to: localhost}
  - {name: kubectl object, command: kubectl -n kube-system rollout status ds/cilium}
  - {name: kubectl namespace, command: kubectl -n rook-ceph get deploy/tools}
  - {name: hidden, command: cilium status, no_log: true}
  - {name: daemonsets, command: "kubectl drain {{ inventory_hostname }} --dry-run=server"}
  - {name: local data, command: "kubectl drain {{ inventory_hostname }} --delete-local-data"}
  - name: drain
    kubernetes.core.k8s_drain: {name: "{{ item }}", delete_options: {ignore_daemonsets: true, delete_emptydir_data: true, force: true, wait_timeout: 5, wait_sleep: 1}}
    delegate_to: localhost
    loop: "{{ groups.workers }}"
  - {name: kubectl drain, command: "kubectl drain {{ groups.workers[1] }} --ignore-daemonsets --force --delete-emptydir-data --timeout=6s"}
  - {name: uncordon, command: "kubectl uncordon {{ groups.workers | join(' ') }}"}
- hosts: workers
  gather_facts: false
  tasks:
  - block: [{name: rescued, command: "false"}]
    rescue: [{debug: {msg: ok}}]
  - {name: sleep, command: sleep 3}
  - name: group in delegate_to
    command: "true"
    delegate_to: "{{ groups['kubernetes_control_plane'][0] }}"
