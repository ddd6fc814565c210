# Units of systemd that run on one node at a time: an NFS server with its VIP, and a scheduler without one.
# See docs/guides/services.md.
# Storage that several nodes can write to needs a reservation of its own. Afloat starts the units, so nothing else may at boot:
# systemctl disable nfs-server scheduler, and noauto for the file system in /etc/fstab.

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
    failover: manual                 # only the node that ran it last starts it by itself; afloat move jobs n2
