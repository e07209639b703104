- name: Find out whether the job scheduler runs the installed program
  ansible.builtin.shell: cmp /proc/$(systemctl show --property MainPID --value mezzo-jobs)/exe /usr/lib/mezzo/mezzo-jobs
  register: mezzo_is_current
  changed_when: false
  failed_when: false

- name: Skip a job scheduler that is up to date
  ansible.builtin.meta: end_host
  when: ansible_check_mode or mezzo_is_current.rc == 0

# Once a new scheduler leads, there may be no way back. So a run with --limit must not get that far.
- name: Check that this run has deployed all machines
  ansible.builtin.assert:
    that: not mezzo_left_out
    quiet: true
    fail_msg: >-
      The job scheduler still runs the previous version, because this run has left out {{ mezzo_left_out | join(', ') }}.
      To finish the upgrade, run the playbook on all machines.

- name: Ask the job scheduler whether it leads
  ansible.builtin.uri: {url: "https://{{ mezzo_scheduler_api }}/health", use_proxy: false, validate_certs: false}
  register: mezzo_health
  until: mezzo_health.status == 200
  retries: 60
  delay: 2

- name: Leave the leader for later
  ansible.builtin.meta: end_host
  when: mezzo_followers_only | default(false) and mezzo_health.json.leader

- name: Restart the job scheduler
  ansible.builtin.systemd: {name: mezzo-jobs, state: restarted}

# On a member, `join` changes nothing, and waits until the daemons serve.
- name: Wait until the job scheduler serves
  ansible.builtin.command: mezzo cluster join --output json
  changed_when: false
