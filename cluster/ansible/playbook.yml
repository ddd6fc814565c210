# Run it in this directory: ansible-playbook playbook.yml
- name: Members, one at a time
  hosts: afloat_members
  serial: 1
  become: true
  gather_facts: false
  roles: [afloat]

- name: Servers
  hosts: afloat_servers:!afloat_members
  become: true
  gather_facts: false
  roles: [afloat]
