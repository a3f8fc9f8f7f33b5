- name: Reboot all nodes
  hosts: all
  become: true
  gather_facts: false
  tasks:
    - name: Say what follows
      ansible.builtin.debug:
        msg: rebooting
    - name: Reboot
      ansible.builtin.reboot:
