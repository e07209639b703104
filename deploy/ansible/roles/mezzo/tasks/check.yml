# A machine can answer any task with facts of its choice. As variables, they would tell this role which of your files to copy there.
- name: Check that machines can't set variables
  ansible.builtin.assert:
    that: not lookup('ansible.builtin.config', 'INJECT_FACTS_AS_VARS')
    quiet: true
    fail_msg: >-
      Run `export ANSIBLE_INJECT_FACT_VARS=false`, or set inject_facts_as_vars = false in ansible.cfg.
      Otherwise, a compromised machine can change what Ansible sends to it.

- name: Inspect the machine
  ansible.builtin.shell: "{{ mezzo_inspect }}"
  register: mezzo_inspection
  changed_when: false
  check_mode: false

# This comes before the package, which would restart the machine's daemons.
- name: Check that the machine wasn't set up in another way
  ansible.builtin.assert:
    that: mezzo_record.state != 'other'
    quiet: true
    fail_msg: >-
      This machine was set up by hand or by the role of Mezzo 0.1.0, so this role leaves it as it is.
      See "Clusters from the role of 0.1.0" in CHANGELOG.md.

- name: Check that the machine is in the right group
  ansible.builtin.assert:
    that: mezzo_record.kind | default(mezzo_daemon) == mezzo_daemon
    quiet: true
    fail_msg: >-
      This machine has joined the cluster as another kind than {{ mezzo_daemon }}. Move it back to its former group,
      or run `mezzo cluster leave` on it first.

- name: Check that no variable would be ignored
  ansible.builtin.assert:
    that: not mezzo_former_variables
    quiet: true
    fail_msg: >-
      This role no longer has {{ mezzo_former_variables | join(', ') }}. Use `mezzo user` for logins, `mezzo policy push` for policies,
      and edit the files in /etc/mezzo for settings and plugins.
