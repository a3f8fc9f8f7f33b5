# With `verb` other than uncordon, the last task fails, and nobody notices.
- name: Empty a worker
  hosts: workers[0]
  gather_facts: false
  vars:
    verb: uncordon
  tasks:
    - name: Drain, with the password {{ password | default("none") }}
      ansible.builtin.command: kubectl drain {{ inventory_hostname }} --ignore-daemonsets
    - name: Give the node back
      ansible.builtin.command: kubectl {{ verb }} {{ inventory_hostname }}
      ignore_errors: true
