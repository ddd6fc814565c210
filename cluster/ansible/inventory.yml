# Three members and five servers (docs/guides/automation.md). Afloat names each machine by its own host name.
all:
  vars:
    afloat_package: afloat.deb          # both files lie beside the playbook
    afloat_template: afloat.yaml.j2
    # Without a template, the role runs afloat init:
    # afloat_init: [--vip, 192.0.2.100, --app, 8080]
  children:
    afloat_members:
      hosts:
        n1: {ansible_host: 192.0.2.11}
        n2: {ansible_host: 192.0.2.12}
        n3: {ansible_host: 192.0.2.13}  # with afloat_witness: true, it would only vote
    afloat_servers:
      vars:
        afloat_labels: [app]
      hosts:
        web-1: {ansible_host: 192.0.2.14}
        web-2: {ansible_host: 192.0.2.15}
        web-3: {ansible_host: 192.0.2.16}
        web-4: {ansible_host: 192.0.2.17}
        web-5: {ansible_host: 192.0.2.18}
