# The request has no credentials, so it needn't check the certificate. A master that doesn't answer doesn't lead.
- name: Ask the master who leads
  ansible.builtin.uri:
    url: https://{{ mezzo_master_api }}/redirect
    follow_redirects: none
    status_code: 307
    use_proxy: false
    validate_certs: false
  register: mezzo_redirect
  when: mezzo_record.state == 'member'
  failed_when: false
  check_mode: false

# Some releases of Ansible put the requested host before the location, so only its end counts.
- name: Leave the leader and new masters for later
  ansible.builtin.meta: end_host
  when: mezzo_record.state != 'member' or (mezzo_redirect.location | default('')).endswith('//' ~ mezzo_master_api)
