mezzo_flags: >-
  {{ ['--output', 'json', '--address', mezzo_address]
  + (['--public-address', mezzo_public_address] if mezzo_public_address else [])
  + (['--resources', mezzo_resources] if mezzo_resources else [])
  + mezzo_attributes.items() | map('join', '=') | map('regex_replace', '^', '--attribute=') | list }}

mezzo_format: "{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"
mezzo_architecture: "{{ ansible_facts.architecture | replace('x86_64', 'amd64') | replace('aarch64', 'arm64') }}"
mezzo_package_files: "{{ query('fileglob', mezzo_packages ~ '/mezzo_*_' ~ mezzo_architecture ~ '.' ~ mezzo_format) }}"

# This script prints the record that `mezzo cluster` keeps of a machine. Without a record, the state is "new", or "other" if the machine
# was set up in another way. The package's own files have neither of the two patterns.
mezzo_inspect: |
  if [ -e /etc/mezzo/machine.json ]; then
    cat /etc/mezzo/machine.json
  elif grep -qsE '^# Ansible writes this file|^ *authentication ' /etc/mezzo/master.hcl /etc/mezzo/agent.hcl; then
    echo '{"state": "other"}'
  else
    echo '{"state": "new"}'
  fi
mezzo_record: "{{ mezzo_inspection.stdout | from_json }}"
# In the other states, the machine has all its files, and needs no token.
mezzo_is_new: "{{ mezzo_record.state in ['new', 'preparing'] }}"

mezzo_host: "{{ '[%s]' % mezzo_record.address if ':' in mezzo_record.address else mezzo_record.address }}"
mezzo_master_api: "{{ mezzo_host }}:{{ mezzo_record.port }}"
mezzo_scheduler_api: "{{ mezzo_host }}:{{ mezzo_record.port + 5 }}"
# The machines that this run hasn't deployed.
mezzo_left_out: >-
  {{ (groups.mezzo_masters + groups.mezzo_agents | default([])) | map('extract', hostvars)
  | selectattr('mezzo_result', 'undefined') | map(attribute='inventory_hostname') | unique | list }}

# The variables of the role in Mezzo 0.1.0 that this one doesn't have.
mezzo_former_variables: "{{ query('varnames', '^mezzo_(cluster|policies|principals|(master|agent)_(settings|plugins))$') }}"
