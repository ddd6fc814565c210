- name: Survey the members
  ansible.builtin.import_tasks: survey.yml

# A first member that was installed anew must not start a second cluster with the same VIP.
- name: Check that a member can invite, or that no cluster exists
  ansible.builtin.assert:
    that:
      - afloat_survey.results | map(attribute='stdout', default='unreachable') | unique == ['new']
      - afloat_is_member and not afloat_witness | bool
    fail_msg: >-
      no reachable member runs with /etc/afloat/apply.key, so nobody can invite this machine (start one; a new cluster needs all
      members reachable, and begins with a member that is no witness)
    quiet: true
  when: not afloat_contact

- name: Make the first member, or join
  ansible.builtin.include_tasks: "{{ 'join.yml' if afloat_contact else 'first.yml' }}"
