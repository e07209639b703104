# Ends all tasks and uninstalls Mezzo. See docs/deployment.md.
- name: Remove the agents
  hosts: mezzo_agents:!mezzo_masters
  become: true
  gather_subset: [min]
  tasks: &remove
    - name: Remove Mezzo
      ansible.builtin.import_role: {name: mezzo, tasks_from: remove}

- name: Remove the masters
  hosts: mezzo_masters
  become: true
  gather_subset: [min]
  tasks: *remove
