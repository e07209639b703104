# A machine can answer any task with facts of its choice. As variables, they would tell this role which of your files to copy there.
- name: Check that machines can't set variables
  ansible.builtin.assert:
    that: not lookup('ansible.builtin.config', 'INJECT_FACTS_AS_VARS')
    quiet: true
    fail_msg: >-
      Run `export ANSIBLE_INJECT_FACT_VARS=false`, or set inject_facts_as_vars = false in ansible.cfg.
      Otherwise, a compromised machine can make Ansible send it the cluster's secrets.

- name: Install the package
  ansible.builtin.import_tasks: install.yml

- name: Configure the daemon
  ansible.builtin.import_tasks: configure.yml

- name: Create the cluster
  ansible.builtin.import_tasks: create.yml
  when: mezzo_daemon == 'master'

# Handlers would forget the restart if a run fails halfway. This file is written only after the daemon is healthy.
- name: Look for changes since the last start
  ansible.builtin.shell: >-
    cat {{ mezzo_config }} {{ mezzo_credentials }} /etc/mezzo/tls/*.pem | sha256sum | cut -c -64;
    cat /var/cache/mezzo/{{ mezzo_daemon }}.started || echo never
  register: mezzo_checksums
  changed_when: false
  check_mode: false

- name: Start the daemon
  ansible.builtin.systemd:
    name: mezzo-{{ mezzo_daemon }}
    enabled: true
    state: "{{ 'started' if mezzo_checksums.stdout_lines | unique | length == 1 else 'restarted' }}"

# This changes nothing if the master is a member already.
- name: Join the other masters
  ansible.builtin.command: mezzo master join --output json {{ mezzo_own_address }}:5053
  environment: "{{ mezzo_login }}"
  register: mezzo_join
  changed_when: mezzo_join.rc == 0 and (mezzo_join.stdout | from_json).changes
  until: mezzo_join is succeeded
  retries: 15
  delay: 2
  when: mezzo_daemon == 'master'

- name: Wait until the daemon is healthy
  ansible.builtin.uri:
    url: https://{{ mezzo_own_address }}:{{ 5050 if mezzo_daemon == 'master' else 5051 }}/health
    ca_path: /etc/mezzo/tls/ca.pem
    use_proxy: false
    return_content: true
  register: mezzo_health
  until: mezzo_health is succeeded
  retries: 60
  delay: 2

- name: Remember what the daemon runs with
  ansible.builtin.copy:
    content: "{{ mezzo_checksums.stdout_lines[0] }}"
    dest: /var/cache/mezzo/{{ mezzo_daemon }}.started
    mode: "0600"
