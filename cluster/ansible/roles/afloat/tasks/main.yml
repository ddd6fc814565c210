- name: Check the play
  ansible.builtin.assert:
    that:
      - afloat_package is defined
      - not afloat_is_member or ansible_play_batch | length == 1
    fail_msg: "set afloat_package, and give the play of the members serial: 1"
    quiet: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ afloat_package }}"
    dest: /var/cache/afloat.deb
    mode: "0644"

- name: Inspect the machine
  ansible.builtin.shell: |
    holds() { if "$@"; then echo true; else echo false; fi; }
    printf '{"name": "%s", "installed": "%s", "wanted": "%s", "joined": %s, "running": %s}' \
      "$(uname -n | cut -d. -f1)" \
      "$(dpkg-query --show --showformat '${db:Status-Status} ${Version}' afloat 2> /dev/null)" \
      "installed $(dpkg-deb --field /var/cache/afloat.deb Version)" \
      "$(holds test -e {{ '/etc/afloat/afloat.yaml' if afloat_is_member else '/var/lib/afloat/server.key' }})" \
      "$(holds systemctl is-active --quiet afloat)"
  register: afloat_inspection
  changed_when: false
  check_mode: false

# This also stops a repeated run while the member of a failed upgrade is still down.
- name: Wait for the cluster before an upgrade
  ansible.builtin.import_tasks: settle.yml
  when: afloat_is_member and afloat_is_upgrade and afloat_here.running

# The module apt would need python3-apt. A fresh machine may lack the package lists for the dependencies.
- name: Install the package
  ansible.builtin.shell: |
    set -- apt-get install -q -y --allow-downgrades -o DPkg::Lock::Timeout=120 -o Dpkg::Options::=--force-confold /var/cache/afloat.deb
    "$@" --simulate > /dev/null 2>&1 || apt-get update -q
    "$@"
  environment: {DEBIAN_FRONTEND: noninteractive}
  when: afloat_here.installed != afloat_here.wanted

- name: Start a stopped agent
  ansible.builtin.systemd: {name: afloat, state: started}
  when: afloat_here.joined and not afloat_here.running

- name: Wait for the cluster after an upgrade
  ansible.builtin.import_tasks: settle.yml
  when: afloat_is_member and afloat_is_upgrade

- name: Add the machine to the cluster
  ansible.builtin.include_tasks: add.yml
  when: not afloat_here.joined and not ansible_check_mode

# The last member does this, because by then all members have joined and understand the keys of the new release.
- name: Keep the configuration in step
  ansible.builtin.include_tasks: apply.yml
  when:
    - afloat_is_member and inventory_hostname == ansible_play_hosts_all | last
    - afloat_template | length > 0 and afloat_apply | bool
    - afloat_here.joined or not ansible_check_mode
