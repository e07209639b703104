# Creates, grows or upgrades a cluster. See docs/deployment.md.
- name: Deploy the masters
  hosts: mezzo_masters
  serial: 1 # the others keep the majority
  become: true
  gather_subset: [min]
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
