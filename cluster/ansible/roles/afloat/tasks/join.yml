- name: Invite and join
  block:
    - name: Make an invitation
      ansible.builtin.command:
        argv: "{{ ['afloat', 'invite', '--json'] + (afloat_as_member if afloat_is_member else afloat_as_server) }}"
      vars:
        afloat_as_member: "{{ ['--member'] + (['--witness'] if afloat_witness | bool else []) }}"
        afloat_as_server: >-
          {{ afloat_labels | map('regex_replace', '^', '--label=') | list
             + (['--replace', afloat_here.name] if afloat_replace | bool else []) }}
      delegate_to: "{{ afloat_contact }}"
      register: afloat_invited
      no_log: true

    - name: Join
      ansible.builtin.command:
        argv: [afloat, join, "{{ (afloat_invited.stdout | from_json).core | join(',') }}", "-", --wait, "{{ afloat_join_wait }}"]
        stdin: "{{ (afloat_invited.stdout | from_json).invitation }}"
      no_log: true

  rescue:
    # no_log hides the cause too. A failed command prints no invitation.
    - name: Report the cause
      ansible.builtin.fail:
        msg: >-
          {{ ansible_failed_result.stderr | default('') or ansible_failed_result.stdout | default('')
             or ansible_failed_result.msg }}
