- name: Inspect the masters
  ansible.builtin.shell: "{{ mezzo_inspect }}"
  delegate_to: "{{ item }}"
  loop: "{{ groups.mezzo_masters | reject('eq', inventory_hostname) | list }}"
  register: mezzo_survey
  ignore_unreachable: true
  changed_when: false
  check_mode: false

- name: List the masters that can let the machine in
  ansible.builtin.set_fact:
    mezzo_sponsors: "{{ answers | map(attribute='item') | zip(states) | selectattr('1', 'eq', 'member') | map('first') | list }}"
    mezzo_nobody_has_begun: "{{ states | select('eq', 'new') | list | length == mezzo_survey.results | length }}"
  vars:
    answers: "{{ mezzo_survey.results | selectattr('stdout', 'defined') | list }}"
    states: "{{ answers | map(attribute='stdout') | map('from_json') | map(attribute='state') | list }}"

# A replaced machine must join the others, not start a second cluster. So all of them have to answer.
- name: Check that the machine can join the cluster, or start it
  ansible.builtin.assert:
    that: >-
      mezzo_sponsors | length > 0 or ansible_check_mode
      or mezzo_daemon == 'master' and mezzo_nobody_has_begun | bool and mezzo_record.origin | default('init') == 'init'
    quiet: true
    fail_msg: >-
      No master has finished `mezzo cluster init` or `join`, so this machine has no cluster to join. The role starts a new cluster
      only on a master, and only if all other masters answer and haven't been set up.
