- name: Collect the machine's names
  ansible.builtin.set_fact: # here, because a delegated task sees another ansible_host
    mezzo_names: "{{ [inventory_hostname, mezzo_own_address] | unique | join(',') }}"

- name: Create the machine's certificate
  ansible.builtin.command:
    argv: ["{{ mezzo_program }}", tls, init, --dir, "{{ mezzo_secrets }}/tls", --host, "{{ mezzo_names }}"]
    creates: "{{ mezzo_secrets }}/tls/{{ inventory_hostname }}"
  delegate_to: localhost
  become: false

- name: Copy the certificate
  ansible.builtin.copy:
    src: "{{ mezzo_secrets }}/tls/{{ inventory_hostname }}/{{ item }}"
    dest: /etc/mezzo/tls/
    mode: "{{ '0600' if item == 'key.pem' else '0644' }}" # the source may have lost its mode, for example in Git
  loop: [ca.pem, cert.pem, key.pem]
  diff: false

- name: Write the logins
  ansible.builtin.template: {src: credentials.json.j2, dest: "{{ mezzo_credentials }}", mode: "0600"}
  diff: false

- name: Write the secrets that only masters have
  ansible.builtin.copy:
    content: "{{ lookup('ansible.builtin.password', mezzo_secrets ~ '/' ~ item ~ ' length=64 chars=hexdigits') }}"
    dest: /etc/mezzo/{{ item }}
    mode: "0600"
  loop: [raft.key, operator.secret]
  diff: false
  when: mezzo_daemon == 'master'

- name: Replace the policies
  when: mezzo_policies | length > 0
  block:
    - name: Copy the policies
      ansible.builtin.copy: {src: "{{ mezzo_policies }}/", dest: /var/cache/mezzo/policies/, mode: "0644", directory_mode: "0755"}

    - name: List the copies
      ansible.builtin.find: {paths: /var/cache/mezzo/policies, recurse: true}
      register: mezzo_installed

    - name: Delete the others
      ansible.builtin.file: {path: "/var/cache/mezzo/policies/{{ item }}", state: absent}
      loop: "{{ mezzo_installed.files | map(attribute='path') | map('relpath', '/var/cache/mezzo/policies') }}"
      when: (mezzo_policies ~ '/' ~ item) is not exists

    # Daemons load each change at once, and some of the files would allow more than all of them.
    - name: Put them in place as a whole
      ansible.builtin.shell:
        chdir: /etc/mezzo
        cmd: |
          set -e
          ! diff -rq /var/cache/mezzo/policies policies >/dev/null || exit 0
          rm -rf .policies.new .policies.old
          cp -r --preserve=mode /var/cache/mezzo/policies .policies.new
          [ ! -e policies ] || mv policies .policies.old
          mv .policies.new policies
          rm -rf .policies.old
          echo replaced
      register: mezzo_replaced
      changed_when: mezzo_replaced.stdout == 'replaced'

- name: Write the configuration
  ansible.builtin.template:
    src: daemon.hcl.j2
    dest: "{{ mezzo_config }}"
    mode: "0600" # plugins' settings may have secrets
    validate: sh -c 'mezzo plugin lock "$0" && mezzo config validate "$0"' %s

- name: Record the plugins' checksums
  ansible.builtin.command: mezzo plugin lock {{ mezzo_config }}
  changed_when: false
