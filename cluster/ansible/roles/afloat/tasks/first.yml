- name: Make the first member by afloat init
  ansible.builtin.command:
    argv: "{{ ['afloat', 'init'] + afloat_init | map('string') | list }}"
  when: not afloat_template

- name: Make the first member from the template
  when: afloat_template | length > 0
  vars:
    afloat_listed: "{{ {afloat_here.name: afloat_address} }}"
    afloat_api: "{{ (lookup('ansible.builtin.template', afloat_template) | from_yaml).api | default({}, true) }}"
    afloat_secrets:
      - file:cluster.key
      - file:apply.key
      - "{{ afloat_api.token | default('file:api.token' if 'listen' in afloat_api else []) }}"
      - "{{ afloat_api.read_token | default([]) }}"
      - "{{ 'file:authority.key' if afloat_api.tls | default('') == 'auto' else [] }}"
  block:
    - name: Make the keys
      ansible.builtin.shell: |
        umask 077
        cd /etc/afloat || exit
        for key in {{ afloat_secrets | flatten | select('match', 'file:') | map('quote') | join(' ') }}; do
          [ -s "${key#file:}" ] || afloat keygen > "${key#file:}" || exit
        done

    # The file is checked in its own directory, because it names other files by relative paths.
    - name: Write the first configuration
      ansible.builtin.template:
        src: "{{ afloat_template }}"
        dest: /etc/afloat/ansible.yaml
        mode: "0600"

    # A file that cannot start an agent is removed, so that the next run begins again with the corrected template.
    - name: Check the configuration and start the agent
      ansible.builtin.shell: |
        afloat check /etc/afloat/ansible.yaml || exit
        install -m 0640 /etc/afloat/ansible.yaml /etc/afloat/afloat.yaml
        systemctl enable --now afloat && exit
        systemctl stop afloat
        rm /etc/afloat/afloat.yaml
        journalctl --unit afloat --lines 10 --no-pager >&2
        exit 1
