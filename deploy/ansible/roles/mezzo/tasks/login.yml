- name: Create the folder for the login
  ansible.builtin.file: {path: "{{ mezzo_secrets }}", state: directory, mode: "0700"}
  delegate_to: localhost
  become: false

- name: Fetch the administrator's secret
  ansible.builtin.fetch:
    src: /etc/mezzo/admin-secret
    dest: "{{ mezzo_secrets }}/admin.secret"
    flat: true
    fail_on_missing: false # the operator may have deleted it

- name: Write the fingerprint of the cluster's CA
  ansible.builtin.copy:
    content: "{{ (mezzo_result.stdout | from_json).fingerprint }}\n"
    dest: "{{ mezzo_secrets }}/fingerprint"
    mode: "0644"
  delegate_to: localhost
  become: false
