# This asks members outside --limit too, and stops at the first ready one. A witness has no apply.key, so it is never ready.
# With run_once, one unreachable member would end the play.
- name: Find a member that can invite and apply
  ansible.builtin.shell: |
    if [ ! -e /etc/afloat/afloat.yaml ]; then echo new
    elif [ -e /etc/afloat/apply.key ] && systemctl is-active --quiet afloat; then echo ready
    else echo joined
    fi
  loop: "{{ groups.afloat_members }}"
  when: afloat_survey.stdout | default('') != 'ready'
  delegate_to: "{{ item }}"
  ignore_unreachable: true
  register: afloat_survey
  changed_when: false
  check_mode: false
