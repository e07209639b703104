# Creates, grows or upgrades a cluster. See docs/deployment.md.
# An upgrade needs this order: the masters, the agents, and the job schedulers. Each of the two leaders is the last of its kind.
- name: Deploy the masters that follow
  hosts: mezzo_masters
  serial: 1 # the others keep the majority
  become: true
  gather_subset: [min]
  roles:
    - role: mezzo
      mezzo_daemon: master
      mezzo_followers_only: true

- name: Deploy the leading master, and new ones
  hosts: mezzo_masters
  serial: 1
  become: true
  gather_facts: false
  pre_tasks:
    - name: Skip a master that is done
      ansible.builtin.meta: end_host
      when: mezzo_result is defined
  roles:
    - role: mezzo
      mezzo_daemon: master

- name: Deploy the agents
  hosts: mezzo_agents:!mezzo_masters # a master's machine has an agent already
  serial: [1, "25%"] # a mistake stops at the first agent
  any_errors_fatal: true
  become: true
  gather_subset: [min]
  roles:
    - role: mezzo
      mezzo_daemon: agent

- name: Upgrade the job schedulers that follow
  hosts: mezzo_masters
  serial: 1
  become: true
  gather_facts: false
  vars: {mezzo_followers_only: true}
  tasks: &scheduler
    - name: Upgrade the job scheduler
      ansible.builtin.import_role: {name: mezzo, tasks_from: scheduler}

- name: Upgrade the leading job scheduler
  hosts: mezzo_masters
  serial: 1
  become: true
  gather_facts: false
  tasks: *scheduler
