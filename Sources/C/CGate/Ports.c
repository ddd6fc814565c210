// The gate of services' ports: attaches the programs of kernel/ports.bpf.h to the root of the control groups.
#include <bpf/bpf.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/net_namespace.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "Loaded.h"

static const enum bpf_attach_type hooks[directions] = {BPF_CGROUP_INET_INGRESS, BPF_CGROUP_INET_EGRESS};
// As many as the kernel attaches to one group (BPF_CGROUP_MAX_PROGS).
enum { programs_limit = 64, maps_limit = 16 };

int afloat_find_ports(struct afloat_gate *gate) {
  gate->ports = bpf_object__find_map_fd_by_name(gate->object, "afloat_ports");
  gate->members = bpf_object__find_map_fd_by_name(gate->object, "afloat_members");
  gate->home = bpf_object__find_map_fd_by_name(gate->object, TEXT(AFLOAT_GATE_PORTS_HOME));
  if (gate->ports < 0 || gate->members < 0 || gate->home < 0) return -ENOENT;
  int code = afloat_find_program(gate->object, TEXT(AFLOAT_GATE_PORTS_INPUT), &gate->sockets[0]);
  if (!code) code = afloat_find_program(gate->object, TEXT(AFLOAT_GATE_PORTS_REFUSAL), &gate->refusal);
  return code ? code : afloat_find_program(gate->object, TEXT(AFLOAT_GATE_PORTS_OUTPUT), &gate->sockets[1]);
}

int afloat_gate_guard_port(const struct afloat_gate *gate, uint16_t port, uint32_t slot) {
  uint32_t key = port, value = slot + 1;
  if (gate->ports_fault) return -ENOTSUP;
  return bpf_map_update_elem(gate->ports, &key, &value, BPF_ANY) ? -errno : 0;
}

int afloat_gate_release_port(const struct afloat_gate *gate, uint16_t port) {
  uint32_t key = port, none = 0;
  return !gate->ports_fault && bpf_map_update_elem(gate->ports, &key, &none, BPF_ANY) ? -errno : 0;
}

int afloat_gate_admit(const struct afloat_gate *gate, const uint8_t *address) {
  uint32_t unused = 0;
  if (gate->ports_fault) return -ENOTSUP;
  return bpf_map_update_elem(gate->members, address, &unused, BPF_ANY) ? -errno : 0;
}

int afloat_gate_dismiss(const struct afloat_gate *gate, const uint8_t *address) {
  return !gate->ports_fault && bpf_map_delete_elem(gate->members, address) && errno != ENOENT ? -errno : 0;
}

// MARK: This network namespace

// Asks the kernel which id this network namespace has for itself, or (RTM_NEWNSID) gives it `id`. `id` gets the answer,
// NETNSA_NSID_NOT_ASSIGNED if there is none. 0, or a negative errno.
static int ask_for_id(int netlink, uint16_t type, int32_t *id) {
  struct {
    struct nlmsghdr head;
    struct rtgenmsg family __attribute__((aligned(NLMSG_ALIGNTO)));
    struct rtattr file_head __attribute__((aligned(NLMSG_ALIGNTO)));
    uint32_t file;
    struct rtattr id_head;
    int32_t id;
  } question = {
      .head = {.nlmsg_len = sizeof question, .nlmsg_type = type, .nlmsg_flags = NLM_F_REQUEST},
      .file_head = {.rta_len = RTA_LENGTH(4), .rta_type = NETNSA_FD},
      .id_head = {.rta_len = RTA_LENGTH(4), .rta_type = NETNSA_NSID},
      .id = *id,
  };
  if (type == RTM_GETNSID) question.head.nlmsg_len -= sizeof question.id_head + sizeof question.id;
  if (type == RTM_NEWNSID) question.head.nlmsg_flags |= NLM_F_ACK;
  int own = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
  if (own < 0) return -errno;
  question.file = (uint32_t)own;
  _Alignas(struct nlmsghdr) char answer[1024];
  ssize_t count = send(netlink, &question, question.head.nlmsg_len, 0);
  if (count >= 0) count = recv(netlink, answer, sizeof answer, 0);
  int code = count < 0 ? -errno : 0;
  close(own);
  const struct nlmsghdr *head = (const void *)answer;
  if (code || !NLMSG_OK(head, (size_t)count)) return code ? code : -EBADMSG;
  if (head->nlmsg_type == NLMSG_ERROR) return ((const struct nlmsgerr *)NLMSG_DATA(head))->error;
  int left = (int)head->nlmsg_len - NLMSG_SPACE(sizeof(struct rtgenmsg));
  const struct rtattr *part = (const void *)(answer + NLMSG_SPACE(sizeof(struct rtgenmsg)));
  for (; RTA_OK(part, left); part = RTA_NEXT(part, left)) {
    if (part->rta_type == NETNSA_NSID) memcpy(id, RTA_DATA(part), sizeof *id);
  }
  return 0;
}

// The id that this network namespace has for itself, for as long as it lives. One that is given here is random, so that it is none
// that another namespace has for a third. A negative errno where it cannot be had.
static int64_t own_id(int may_give) {
  int netlink = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
  if (netlink < 0) return -errno;
  int32_t id = NETNSA_NSID_NOT_ASSIGNED;
  int code = ask_for_id(netlink, RTM_GETNSID, &id);
  for (int attempt = 0; !code && id < 0 && may_give && attempt < 8; attempt++) {
    uint32_t random;
    if (getrandom(&random, sizeof random, 0) != sizeof random) continue;
    int32_t wanted = (int32_t)(random >> 1);
    // It exists: so does this one for another namespace, or another agent has been faster.
    code = ask_for_id(netlink, RTM_NEWNSID, &wanted);
    if (!code || code == -EEXIST) code = ask_for_id(netlink, RTM_GETNSID, &id);
  }
  close(netlink);
  return code ? code : id < 0 ? -ENOENT : id;
}

// MARK: The root of the control groups

// Where no cgroup2 is mounted that this process sees, as within `ip netns exec`.
static int open_unmounted_root(void) {
  int context = fsopen("cgroup2", FSOPEN_CLOEXEC);
  if (context < 0) return -errno;
  int root = fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) ? -1 : fsmount(context, FSMOUNT_CLOEXEC, 0);
  int code = root < 0 ? -errno : root;
  close(context);
  return code;
}

// A descriptor of it, or a negative errno.
int afloat_open_cgroup_root(void) {
  FILE *mounts = fopen("/proc/thread-self/mountinfo", "re");
  if (!mounts) return -errno;
  char *line = NULL;
  size_t room = 0;
  int found = -ENOENT;
  while (found < 0 && getline(&line, &room, mounts) > 0) {
    char within[2], path[4096];
    // Of a mount the part that it shows, and where: the whole is "/".
    if (!strstr(line, " - cgroup2 ") || sscanf(line, "%*s %*s %*s %1[^ ]%*[ ]%4095s", within, path) != 2) continue;
    int root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    found = root < 0 ? -errno : root;
  }
  free(line);
  fclose(mounts);
  return found == -ENOENT ? open_unmounted_root() : found;
}

// MARK: Programs there

// Whether a program guards ports for the network namespace with this id.
static int is_of(int program, int64_t home) {
  uint32_t maps[maps_limit], size = sizeof(struct bpf_prog_info);
  struct bpf_prog_info info = {.nr_map_ids = maps_limit, .map_ids = (uintptr_t)maps};
  if (bpf_obj_get_info_by_fd(program, &info, &size)) return 0;
  if (strncmp(info.name, AFLOAT_GATE_PORTS_NAME, strlen(AFLOAT_GATE_PORTS_NAME))) return 0;
  int found = 0;
  for (uint32_t index = 0; index < info.nr_map_ids && index < maps_limit && !found; index++) {
    int map = bpf_map_get_fd_by_id(maps[index]);
    if (map < 0) continue;
    struct bpf_map_info about = {0};
    uint32_t only = 0, about_size = sizeof about;
    int64_t value;
    found = !bpf_obj_get_info_by_fd(map, &about, &about_size) && !strcmp(about.name, TEXT(AFLOAT_GATE_PORTS_HOME)) &&
            !bpf_map_lookup_elem(map, &only, &value) && value == home;
    close(map);
  }
  return found;
}

// How many programs of this namespace were removed, all but `kept`; or a negative errno.
static int detach_others(int root, int direction, uint32_t kept, int64_t home) {
  uint32_t ids[programs_limit], count = programs_limit;
  if (bpf_prog_query(root, hooks[direction], 0, NULL, ids, &count)) return -errno;
  int removed = 0;
  for (uint32_t index = 0; index < count; index++) {
    if (ids[index] == kept) continue;
    int program = bpf_prog_get_fd_by_id(ids[index]);
    if (program < 0 && errno == ENOENT) continue;
    if (program < 0) return -errno;
    int code = is_of(program, home) && !bpf_prog_detach2(program, root, hooks[direction]);
    close(program);
    removed += code;
  }
  return removed;
}

static int is_attached(const struct afloat_gate *gate, int root) {
  for (int direction = 0; direction < directions; direction++) {
    uint32_t ids[programs_limit], count = programs_limit, index = 0;
    if (bpf_prog_query(root, hooks[direction], 0, NULL, ids, &count)) return 0;
    while (index < count && ids[index] != gate->sockets[direction].id) index++;
    if (index == count) return 0;
  }
  return 1;
}

int afloat_gate_has_ports(const struct afloat_gate *gate) {
  int root = gate->ports_fault ? -1 : afloat_open_cgroup_root();
  if (root < 0) return 0;
  int attached = is_attached(gate, root);
  close(root);
  return attached;
}

static int attach_to(int root, const struct afloat_gate *gate, int64_t home) {
  for (int direction = 0; direction < directions; direction++) {
    int code = bpf_prog_attach(gate->sockets[direction].descriptor, root, hooks[direction], BPF_F_ALLOW_MULTI);
    // It is there already.
    if (code && errno != EINVAL) return -errno;
  }
  if (!is_attached(gate, root)) return -EINVAL;
  // All have to let a packet through: there is no moment without a gate.
  for (int direction = 0; direction < directions; direction++) {
    int code = detach_others(root, direction, gate->sockets[direction].id, home);
    if (code < 0) return code;
  }
  return 0;
}

// MARK: Refusals

// The link of this process's refusal, or -1. A network namespace has one agent, so there is one for the process.
static int refusal_link = -1;

static void name_pin(char *path, size_t room, int64_t home) { snprintf(path, room, "/sys/fs/bpf/afloat_refusal_%ld", (long)home); }

// Also that of an earlier agent.
static void end_refusal(int64_t home) {
  char pin[64];
  name_pin(pin, sizeof pin, home);
  unlink(pin);
  if (refusal_link >= 0) close(refusal_link);
  refusal_link = -1;
}

// The pin makes the link outlast the agent. Without a link or a pin, the shut ports drop connections instead of refusing them.
static void begin_refusal(const struct afloat_gate *gate, int64_t home) {
  end_refusal(home);
  int network = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
  if (network < 0) return;
  refusal_link = bpf_link_create(gate->refusal.descriptor, network, BPF_SK_LOOKUP, NULL);
  close(network);
  char pin[64];
  name_pin(pin, sizeof pin, home);
  if (refusal_link >= 0) bpf_obj_pin(refusal_link, pin);
}

int afloat_gate_attach_ports(const struct afloat_gate *gate) {
  if (gate->ports_fault) return -ENOTSUP;
  int64_t home = own_id(1);
  uint32_t only = 0;
  if (home < 0) return (int)home;
  if (bpf_map_update_elem(gate->home, &only, &home, BPF_ANY)) return -errno;
  int root = afloat_open_cgroup_root();
  if (root < 0) return root;
  int code = attach_to(root, gate, home);
  if (!code) begin_refusal(gate, home);
  if (code) {
    for (int direction = 0; direction < directions; direction++) {
      bpf_prog_detach2(gate->sockets[direction].descriptor, root, hooks[direction]);
    }
  }
  close(root);
  return code;
}

int afloat_gate_detach_ports(void) {
  int64_t home = own_id(0);
  // Without an id nothing was attached.
  if (home < 0) return home == -ENOENT ? 0 : (int)home;
  end_refusal(home);
  int root = afloat_open_cgroup_root();
  if (root < 0) return root;
  int removed = 0;
  for (int direction = 0; direction < directions && removed >= 0; direction++) {
    int code = detach_others(root, direction, 0, home);
    removed = code < 0 ? code : removed + code;
  }
  close(root);
  return removed;
}
