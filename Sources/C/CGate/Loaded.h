// Declarations about a loaded gate, shared by the files of this room.
#pragma once
#include <bpf/libbpf.h>

#include "CGate.h"

#define TEXT_OF(name) #name
#define TEXT(name) TEXT_OF(name)

enum { directions = 2 };

struct program {
  int descriptor;
  uint32_t id;
};

struct afloat_gate {
  struct bpf_object *object;
  // Null until a VIP needs steering. Its programs are in `ethernet` from then on.
  struct bpf_object *steering;
  struct program tunnel;
  int slots, words, further_interfaces;
  struct program ethernet[directions], bare[directions], further[directions];
  // Of services' ports; without them where `ports_fault` is not 0.
  int ports, members, home, ports_fault;
  struct program sockets[directions], refusal;
  // Of kernel/connect.bpf.h, by family; null unless attached. They end with this process.
  struct bpf_link *connects[2];
};

int afloat_find_program(struct bpf_object *object, const char *name, struct program *program);
int afloat_find_ports(struct afloat_gate *gate);
int afloat_open_cgroup_root(void);
