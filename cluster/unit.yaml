# systemd units that run on one node at a time: an NFS server with a VIP, and a scheduler without one.
# See docs/guides/services.md.
# Shared storage needs its own reservation against a second writer. Mark the file system noauto in /etc/fstab, so that a boot does
# not wait for it.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  profile: lan
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: {address: 192.0.2.13, role: witness}

vips:
  nfs: {addresses: [192.0.2.102/24]}

services:
  nfs:
    kind: unit
    units: [srv-nfs.mount, nfs-server.service]    # started in this order, stopped in reverse
    vip: nfs
    ports: [2049]
  jobs:
    kind: unit
    units: [scheduler]
    failover: manual                 # starts automatically only on its last node; move it with `afloat move jobs n2`
