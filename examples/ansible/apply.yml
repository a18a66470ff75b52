# Makes each cluster what its file says. An inventory host stands for a whole cluster: Ansible logs in
# nowhere, since hactl does. See docs/fleet.md.
#
#   ansible-playbook -i inventory.ini apply.yml [--check]
- name: Apply the clusters' files
  hosts: clusters
  connection: local
  gather_facts: false
  serial: [1, "25%"] # one cluster first
  max_fail_percentage: 0
  vars:
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
  tasks:
    - name: Run hactl apply
      ansible.builtin.command:
        argv: "{{ ['hactl', 'apply', '-f', cluster_file, '-o', 'json', '--dry-run' if ansible_check_mode else '--yes'] + hactl_args | default([]) }}"
      check_mode: false
      register: applied
      changed_when: applied.rc == 0 and (applied.stdout | from_json).changed
