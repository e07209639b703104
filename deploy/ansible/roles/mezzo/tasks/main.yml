- name: Check the inventory and the machine
  ansible.builtin.import_tasks: check.yml

- name: Go on only with a master that follows
  ansible.builtin.import_tasks: follower.yml
  when: mezzo_followers_only | default(false)

- name: Find out whether the cluster exists
  ansible.builtin.import_tasks: survey.yml
  when: mezzo_is_new | bool

# On an upgrade, the package restarts the master and the agent. Tasks keep running.
- name: Install the package
  ansible.builtin.import_tasks: install.yml

- name: Make the machine a member
  ansible.builtin.import_tasks: join.yml
  when: not ansible_check_mode

- name: Save the administrator's login
  ansible.builtin.import_tasks: login.yml
  when:
    - not ansible_check_mode
    - mezzo_daemon == 'master'
    - mezzo_record.origin | default('') == 'init' or mezzo_is_new | bool and not mezzo_sponsors
