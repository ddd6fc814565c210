# These values follow from the inventory and from the results of tasks. They are no settings.
afloat_is_member: "{{ inventory_hostname in groups.afloat_members }}"
afloat_here: "{{ afloat_inspection.stdout | from_json }}"
afloat_is_upgrade: "{{ afloat_here.installed != afloat_here.wanted and afloat_here.joined }}"
# The contact is the first member that can invite and apply. It is empty if there is none.
afloat_contact: >-
  {{ afloat_survey.results | selectattr('stdout', 'defined') | selectattr('stdout', 'eq', 'ready') | map(attribute='item')
     | first | default('') }}
# The list has the layout in which a join extends it, so a join leaves the file equal to the template.
afloat_member_list: "{{ afloat_listed | to_yaml(default_flow_style=true, sort_keys=false, width=100000) | trim }}"
afloat_voter_count: >-
  {{ afloat_listed | length - afloat_listed.values() | selectattr('role', 'defined') | selectattr('role', 'eq', 'observer')
     | list | length }}
