# The cluster owns its list of members, and the template owns the rest. So the template gets the list from the running file.
- name: Survey the members
  ansible.builtin.import_tasks: survey.yml

- name: Check that a member can apply
  ansible.builtin.assert:
    that: afloat_contact | length > 0
    fail_msg: no reachable member runs with /etc/afloat/apply.key (start one, or set afloat_apply to false)
    quiet: true

- name: Apply the template
  delegate_to: "{{ afloat_contact }}"
  vars:
    afloat_running: "{{ (afloat_shown.stdout | from_yaml).cluster }}"
    afloat_listed: "{{ afloat_running.members }}"
  block:
    - name: Read the running configuration
      ansible.builtin.command: afloat config show
      register: afloat_shown
      changed_when: false
      check_mode: false

    - name: Check that the template keeps the members, and both keys of a rotation
      ansible.builtin.assert:
        that:
          - afloat_rendered.members == afloat_running.members
          - afloat_running.key is string or afloat_rendered.key == afloat_running.key
        fail_msg: >-
          the template would change the members or drop a key (use afloat_member_list for cluster.members, and finish
          afloat key rotate)
        quiet: true
      vars:
        afloat_rendered: "{{ (lookup('ansible.builtin.template', afloat_template) | from_yaml).cluster }}"

    - name: Write the wanted configuration
      ansible.builtin.template:
        src: "{{ afloat_template }}"
        dest: /etc/afloat/ansible.yaml
        mode: "0600"

    # This runs every time, so it also repeats a refused change and replaces a change by hand.
    - name: Apply it on all members
      ansible.builtin.command:
        argv: "{{ ['afloat', 'apply', '/etc/afloat/ansible.yaml', '--json'] + afloat_apply_options | map('string') | list }}"
      register: afloat_applied
      changed_when: afloat_applied.rc == 0 and (afloat_applied.stdout | from_json).outcome == 'applied'
