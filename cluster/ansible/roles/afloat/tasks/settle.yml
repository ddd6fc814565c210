# The exit status of afloat status is no use here: it also counts failed applications, and servers that have yet to join.
# failed_when would hide that the retries have run out.
- name: Wait until no condition blocks the upgrade
  ansible.builtin.shell: afloat status --json || true
  register: afloat_status
  until: >-
    afloat_status.stdout is search('"verdict"') and
    (afloat_status.stdout | from_json).conditions | default([]) | selectattr('code', 'in', afloat_upgrade_blockers) | list == []
  retries: "{{ afloat_upgrade_wait_seconds | int // 2 }}"
  delay: 2
  changed_when: false
  when: not ansible_check_mode
