// The kernel gate: loads the eBPF program of kernel/gate.bpf.c and attaches it to interfaces, through libbpf.
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "../kernel/GateLayout.h"

struct afloat_gate;

// Loads programs and maps from the compiled object of kernel/gate.bpf.c; every slot is shut. Needs CAP_BPF (or CAP_SYS_ADMIN) and
// CAP_NET_ADMIN in the first user namespace. 0, or a negative errno: -ETIME means that the kernel's time could not be measured,
// -EXDEV that the children of this process have other clocks than itself. Prints nothing.
int afloat_gate_load(const uint8_t *object, size_t count, struct afloat_gate **gate);
// What is attached stays attached, and keeps program and maps alive in the kernel.
void afloat_gate_close(struct afloat_gate *gate);

// Descriptor of the array of deadlines (AFLOAT_GATE_WORDS words of 8 bytes, may be mapped); owned by the gate.
int afloat_gate_words(const struct afloat_gate *gate);

// Guards an address (AFLOAT_GATE_ADDRESS_BYTES bytes) by a slot, or no longer. 0, or a negative errno.
int afloat_gate_guard(const struct afloat_gate *gate, const uint8_t *address, uint32_t slot);
int afloat_gate_release(const struct afloat_gate *gate, const uint8_t *address);

enum afloat_position { AFLOAT_ABSENT, AFLOAT_BEHIND, AFLOAT_FIRST };
enum afloat_hook_type { AFLOAT_CLSACT, AFLOAT_TCX, AFLOAT_XDP };
#define AFLOAT_PROGRAM_NAME_BYTES 16

// Another product's program. Its name is empty without CAP_SYS_ADMIN, and its id is 0 if it is classic BPF.
struct afloat_rival {
  uint32_t id;
  enum afloat_hook_type type;
  char name[AFLOAT_PROGRAM_NAME_BYTES];
};

// Attaches both directions to an interface of this network namespace, in front of other programs. It replaces an earlier gate, whole
// or further, without a moment in between. 0, or a negative errno: -EBUSY means that neither clsact nor tcx can put it first, and
// -E2BIG that there are too many further interfaces.
int afloat_gate_attach(const struct afloat_gate *gate, uint32_t interface, int is_further);
// AFLOAT_FIRST if this gate is first in both directions. With AFLOAT_BEHIND, `rival` describes the first program.
enum afloat_position afloat_gate_position(const struct afloat_gate *gate, uint32_t interface, int is_further,
                                          struct afloat_rival *rival);
// These return 1 and describe another product's program: the first one of tcx, or the one of XDP.
int afloat_gate_find_rival(uint32_t interface, struct afloat_rival *rival);
int afloat_find_xdp(uint32_t interface, struct afloat_rival *rival);
// The interface no longer counts as a further one. Its filters stay as they are.
void afloat_gate_forget_further(const struct afloat_gate *gate, uint32_t interface);
// Removes the programs of this or an earlier agent's gate, and returns their number. The qdisc stays, since others may use it.
int afloat_gate_detach(uint32_t interface);
// 1 if the interface has a gate of either kind, of this or an earlier agent.
int afloat_gate_is_present(uint32_t interface);
// Deletes conntrack entries of flows to `count` addresses, of AFLOAT_GATE_ADDRESS_BYTES each: those with DNAT if `translated` is
// not 0, and otherwise those of UDP without it. 0, or a negative errno: -EAGAIN means that some may be left.
int afloat_gate_forget_flows(const uint8_t *addresses, size_t count, int translated);

// Runs the program on a frame that goes nowhere: 1 if it would pass, 0 if it would be dropped, or a negative errno. `result` has
// room for as many bytes, and gets the frame as it would go on.
int afloat_gate_try(const struct afloat_gate *gate, int output, const uint8_t *frame, uint32_t count, uint8_t *result);

// The gate of services' ports. Guards a port of this network namespace's sockets by a slot, or no longer; members are let through
// always. 0, or a negative errno.
int afloat_gate_guard_port(const struct afloat_gate *gate, uint16_t port, uint32_t slot);
int afloat_gate_release_port(const struct afloat_gate *gate, uint16_t port);
int afloat_gate_admit(const struct afloat_gate *gate, const uint8_t *address);
int afloat_gate_dismiss(const struct afloat_gate *gate, const uint8_t *address);

// Attaches it to the root of the control groups that this process sees, beside other programs, and then removes what an earlier
// agent of this network namespace left there. Needs CAP_SYS_ADMIN for the latter. 0, or a negative errno: -ENOTSUP means that
// the kernel has refused the programs when the gate was loaded.
int afloat_gate_attach_ports(const struct afloat_gate *gate);
// 1 if this gate is attached there in both directions.
int afloat_gate_has_ports(const struct afloat_gate *gate);
// 1 if the root of the control groups that this process sees is not the host's root.
int afloat_gate_sees_branch(void);
// 1 if the control group with this id lies outside those that this process sees. The gate misses its sockets then.
int afloat_gate_misses_group(uint64_t id);
// Removes the programs of this or an earlier agent of this network namespace. How many were removed, or a negative errno.
int afloat_gate_detach_ports(void);

// Steering. Each call returns 0, or a negative errno. Loads the compiled object of kernel/steering.bpf.c, whose programs
// afloat_gate_attach uses from now on. It shares the maps of the gate and of an earlier such object, except those of direct mode.
int afloat_gate_load_steering(struct afloat_gate *gate, const uint8_t *object, size_t count, int has_direct);
// The descriptor of one of its maps, which the gate owns.
int afloat_gate_steering_map(const struct afloat_gate *gate, const char *name);
// Adds a key to one of its sets, or removes it.
int afloat_gate_change_set(const struct afloat_gate *gate, const char *name, const uint8_t *key, int adds);
// Creates the VXLAN device, attaches the tunnel's program and sets the device up, as far as these are missing.
int afloat_gate_open_tunnel(const struct afloat_gate *gate, const char *name, uint16_t port);
int afloat_gate_close_tunnel(const char *name);

// Maps. Each call returns 0, or a negative errno.
int afloat_map_shape(int map, uint32_t *key_bytes, uint32_t *value_bytes, uint32_t *capacity);
int afloat_map_get(int map, const uint64_t *key, uint64_t *value);
int afloat_map_set(int map, const uint64_t *key, const uint64_t *value);
int afloat_map_remove(int map, const uint64_t *key);
// Reads up to `count` entries of a hash map from `bucket` on, and updates both numbers. The last entries come with -ENOENT.
int afloat_map_read(int map, uint32_t *bucket, uint64_t *keys, uint64_t *values, uint32_t *count);
