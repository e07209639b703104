# The package's scripts end the tasks and stop the daemons.
- name: Uninstall the deb
  ansible.builtin.apt: {name: mezzo, state: absent, purge: true}
  when: mezzo_format == 'deb'

- name: Uninstall the rpm
  ansible.builtin.dnf: {name: mezzo, state: absent}
  when: mezzo_format == 'rpm'

# The jobs' secrets in the data are encrypted with this key.
- name: Keep the cluster's key with the data
  ansible.builtin.command:
    cmd: mv --backup=numbered /etc/mezzo/cluster.key /var/lib/mezzo/
    removes: /etc/mezzo/cluster.key
  when: not mezzo_delete_data | bool

- name: Delete the configuration and the secrets
  ansible.builtin.file: {path: "{{ item }}", state: absent}
  loop: [/etc/mezzo, /var/cache/mezzo]

# The file module would also empty a volume that is still mounted.
- name: Delete the data
  ansible.builtin.command: {cmd: "rm -rf --one-file-system {{ item }}", removes: "{{ item }}"}
  loop: [/var/lib/mezzo, /var/log/mezzo]
  when: mezzo_delete_data | bool
