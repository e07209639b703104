# The tasks with no_log handle tokens, so the last task shows their errors.

# --recover needs no login, so it still works after the administrator's secret has changed.
- name: Create a token for this machine alone
  ansible.builtin.command: >-
    mezzo cluster token --recover /etc/mezzo/master.hcl --ttl 10m {{ '--master' if mezzo_daemon == 'master' else '--uses 1' }}
  delegate_to: "{{ mezzo_sponsors | default([]) | first | default(inventory_hostname) }}"
  register: mezzo_token
  when: mezzo_is_new | bool and mezzo_sponsors | length > 0
  failed_when: false
  no_log: true

# On a member, `join` changes nothing, and waits until the daemons serve.
- name: Start the cluster, or join it
  ansible.builtin.command:
    argv: "{{ ['mezzo', 'cluster'] + commands[step] }}"
    stdin: "{{ mezzo_token.stdout | default(omit) }}"
  vars:
    step: "{{ ('join' if mezzo_sponsors else 'init') if mezzo_is_new | bool else 'repeat' }}"
    commands:
      init: "{{ ['init', '--network-range=' ~ mezzo_network_range] + mezzo_flags }}"
      join: "{{ ['join', '--join-token-file', '-'] + mezzo_flags }}"
      repeat: "{{ ['init' if mezzo_record.origin | default('') == 'init' and mezzo_record.state != 'member' else 'join', '--output', 'json'] }}"
  register: mezzo_result
  when: mezzo_token.rc | default(0) == 0
  changed_when: mezzo_result.rc == 0 and (mezzo_result.stdout | from_json).changed
  failed_when: false
  no_log: true

- name: Check that the machine serves
  ansible.builtin.assert:
    that: mezzo_result.rc | default(1) == 0
    quiet: true
    fail_msg: "{{ mezzo_result.stderr | default(mezzo_token.stderr) | default('', true) or mezzo_result.msg | default(mezzo_token.msg) }}"
