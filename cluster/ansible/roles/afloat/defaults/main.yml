# The role expects the groups afloat_members and, optionally, afloat_servers. It has no default for afloat_package.

# The template of the configuration. It gets afloat_member_list for cluster.members, and afloat_voter_count.
afloat_template: ""
# With false, the template only makes the first member's file.
afloat_apply: true
# Further arguments of afloat apply, such as [--watch, 30s].
afloat_apply_options: []
# With a template: the first member's own address. Joins find the addresses of the others.
afloat_address: "{{ ansible_host }}"
# Without a template: the arguments of afloat init.
afloat_init: []

# These three count only when the machine joins.
afloat_witness: false
afloat_labels: []
# A server that was installed anew takes its name back.
afloat_replace: false

# A join keeps trying for this long.
afloat_join_wait: 2m

# The upgrade of a member waits for these conditions to end, before and after it. Failed applications do not hold it up.
afloat_upgrade_blockers:
  - agent_unreachable
  - configuration_fallback
  - member_dead
  - member_refused
  - member_starting
  - no_majority
  - node_cannot_serve
  - pool_starting
  - process_down
  - process_starting
  - service_few_replicas
  - service_no_leader
  - service_unknown
  - start_would_fail
  - vip_unheld
  - voters_not_agreed
afloat_upgrade_wait_seconds: 120
