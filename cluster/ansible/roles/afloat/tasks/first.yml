- name: Make the first member by afloat init
  ansible.builtin.command:
    argv: "{{ ['afloat', 'init'] + afloat_init | map('string') | list }}"
  when: not afloat_template

- name: Make the first member from the template
  when: afloat_template | length > 0
  block:
    - name: Make the keys
      ansible.builtin.shell: |
        umask 077
        for key in /etc/afloat/cluster.key /etc/afloat/apply.key; do [ -s $key ] || afloat keygen > $key || exit; done

    # The file is checked in its own directory, because it names other files by relative paths.
    - name: Write the first configuration
      ansible.builtin.template:
        src: "{{ afloat_template }}"
        dest: /etc/afloat/ansible.yaml
        mode: "0600"
      vars:
        afloat_listed: "{{ {afloat_here.name: afloat_address} }}"

    # A file that cannot start an agent is removed, so that the next run begins again with the corrected template.
    - name: Check the configuration and start the agent
      ansible.builtin.shell: |
        afloat check /etc/afloat/ansible.yaml || exit
        install -m 0640 /etc/afloat/ansible.yaml /etc/afloat/afloat.yaml
        systemctl start afloat && exit
        systemctl stop afloat
        rm /etc/afloat/afloat.yaml
        journalctl --unit afloat --lines 10 --no-pager >&2
        exit 1
