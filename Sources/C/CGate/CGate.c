#include "CGate.h"

#include "Loaded.h"

#include <arpa/inet.h>
#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <errno.h>
#include <linux/if_ether.h>
#include <linux/pkt_cls.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netlink/netlink.h>
#include <netlink/route/qdisc.h>
#include <netlink/route/tc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

// By these an agent finds its own filters, and those of an earlier one.
#define HANDLE 0xaf10a7
// The first, so that no other filter lets pass what the gate would stop. Within it the newest eBPF filter comes first.
#define PRIORITY 1

static const enum bpf_tc_attach_point points[directions] = {BPF_TC_INGRESS, BPF_TC_EGRESS};

int afloat_find_program(struct bpf_object *object, const char *name, struct program *program) {
  const struct bpf_program *found = bpf_object__find_program_by_name(object, name);
  if (!found) return -ENOENT;
  program->descriptor = bpf_program__fd(found);
  struct bpf_prog_info info = {0};
  uint32_t size = sizeof info;
  if (bpf_obj_get_info_by_fd(program->descriptor, &info, &size)) return -errno;
  program->id = info.id;
  return 0;
}

static int find_parts(struct afloat_gate *gate) {
  gate->slots = bpf_object__find_map_fd_by_name(gate->object, "afloat_slots");
  gate->words = bpf_object__find_map_fd_by_name(gate->object, "afloat_words");
  gate->further_interfaces = bpf_object__find_map_fd_by_name(gate->object, "afloat_further");
  if (gate->slots < 0 || gate->words < 0 || gate->further_interfaces < 0) return -ENOENT;
  int code = afloat_find_program(gate->object, TEXT(AFLOAT_GATE_INPUT), &gate->ethernet[0]);
  if (!code) code = afloat_find_program(gate->object, TEXT(AFLOAT_GATE_OUTPUT), &gate->ethernet[1]);
  if (!code) code = afloat_find_program(gate->object, TEXT(AFLOAT_GATE_BARE_INPUT), &gate->bare[0]);
  if (!code) code = afloat_find_program(gate->object, TEXT(AFLOAT_GATE_BARE_OUTPUT), &gate->bare[1]);
  if (!code) code = afloat_find_program(gate->object, TEXT(AFLOAT_GATE_FURTHER_INPUT), &gate->further[0]);
  if (!code) code = afloat_find_program(gate->object, TEXT(AFLOAT_GATE_FURTHER_OUTPUT), &gate->further[1]);
  return code || gate->ports_fault ? code : afloat_find_ports(gate);
}

// A process whose children get another time namespace than its own cannot say what their clocks show.
static int shares_time_with_children(void) {
  struct stat own, children;
  if (stat("/proc/self/ns/time", &own) || stat("/proc/self/ns/time_for_children", &children)) return 1;
  return own.st_ino == children.st_ino;
}

static int64_t boot_time(void) {
  struct timespec time;
  clock_gettime(CLOCK_BOOTTIME, &time);
  return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

enum { clock_looks = 1000, clock_looks_wanted = 10, clock_precision = 200000 };

// Asks the kernel for its time between two looks at ours, and keeps the closest: a deadline may come too early by that, never too
// late.
static int set_clock(const struct afloat_gate *gate) {
  const struct bpf_program *clock = bpf_object__find_program_by_name(gate->object, TEXT(AFLOAT_GATE_CLOCK));
  int ahead_map = bpf_object__find_map_fd_by_name(gate->object, "afloat_ahead");
  if (!clock || ahead_map < 0) return -ENOENT;
  if (!shares_time_with_children()) return -EXDEV;
  int64_t closest = INT64_MAX, ahead = 0;
  for (int look = 0; look < clock_looks && (look < clock_looks_wanted || closest > clock_precision); look++) {
    uint8_t frame[64] = {0};
    LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = frame, .data_size_in = sizeof frame, .data_out = frame,
                .data_size_out = sizeof frame);
    int64_t before = boot_time(), told;
    if (bpf_prog_test_run_opts(bpf_program__fd(clock), &options)) return -errno;
    int64_t after = boot_time();
    memcpy(&told, frame + ETH_HLEN, sizeof told);
    if (!told) return -ETIME;
    if (after - before >= closest) continue;
    closest = after - before;
    // One and the same clock, as nearly everywhere.
    ahead = before <= told && told <= after ? 0 : after - told;
  }
  if (closest > clock_precision) return -ETIME;
  uint32_t only = 0;
  return bpf_map_update_elem(ahead_map, &only, &ahead, BPF_ANY) ? -errno : 0;
}

// Where the kernel refuses the programs of services' ports, VIPs are guarded without them.
static int load_object(struct afloat_gate *gate, const uint8_t *object, size_t count) {
  LIBBPF_OPTS(bpf_object_open_opts, options, .object_name = AFLOAT_GATE_NAME);
  errno = 0;
  gate->object = bpf_object__open_mem(object, count, &options);
  if (!gate->object) return -(errno ? errno : ENOMEM);
  if (gate->ports_fault) {
    struct bpf_program *program;
    bpf_object__for_each_program(program, gate->object) {
      if (bpf_program__type(program) != BPF_PROG_TYPE_SCHED_CLS) bpf_program__set_autoload(program, false);
    }
  }
  return bpf_object__load(gate->object);
}

int afloat_gate_load(const uint8_t *object, size_t count, struct afloat_gate **result) {
  libbpf_set_print(NULL);
  struct afloat_gate *gate = calloc(1, sizeof *gate);
  if (!gate) return -ENOMEM;
  int code = load_object(gate, object, count);
  if (code) {
    bpf_object__close(gate->object);
    gate->ports_fault = code;
    code = load_object(gate, object, count);
  }
  if (!code) code = find_parts(gate);
  if (!code) code = set_clock(gate);
  if (code) {
    afloat_gate_close(gate);
    return code;
  }
  *result = gate;
  return 0;
}

void afloat_gate_close(struct afloat_gate *gate) {
  for (int family = 0; family < 2; family++) bpf_link__destroy(gate->connects[family]);
  bpf_object__close(gate->steering);
  bpf_object__close(gate->object);
  free(gate);
}

int afloat_gate_words(const struct afloat_gate *gate) { return gate->words; }

int afloat_gate_guard(const struct afloat_gate *gate, const uint8_t *address, uint32_t slot) {
  return bpf_map_update_elem(gate->slots, address, &slot, BPF_ANY) ? -errno : 0;
}

int afloat_gate_release(const struct afloat_gate *gate, const uint8_t *address) {
  return bpf_map_delete_elem(gate->slots, address) && errno != ENOENT ? -errno : 0;
}

int afloat_gate_try(const struct afloat_gate *gate, int output, const uint8_t *frame, uint32_t count, uint8_t *result) {
  LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = frame, .data_size_in = count, .data_out = result,
              .data_size_out = count);
  if (bpf_prog_test_run_opts(gate->ethernet[output ? 1 : 0].descriptor, &options)) return -errno;
  return options.retval != TC_ACT_SHOT;
}

// 1 if the interface's frames have an Ethernet header (those of lo have one too), 0 if not, or a negative errno.
static int has_ethernet_header(uint32_t interface) {
  struct ifreq request = {0};
  if (!if_indextoname(interface, request.ifr_name)) return -errno;
  int probe = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return -errno;
  int code = ioctl(probe, SIOCGIFHWADDR, &request) ? -errno : 0;
  close(probe);
  if (code) return code;
  return request.ifr_hwaddr.sa_family == ARPHRD_ETHER || request.ifr_hwaddr.sa_family == ARPHRD_LOOPBACK;
}

// Whether the qdisc in clsact's place is clsact, the only one with both directions.
static int has_clsact(uint32_t interface) {
  struct nl_sock *socket = nl_socket_alloc();
  struct nl_cache *cache = NULL;
  int found = 0;
  if (socket && nl_connect(socket, NETLINK_ROUTE) >= 0 && rtnl_qdisc_alloc_cache(socket, &cache) >= 0) {
    struct rtnl_qdisc *qdisc = rtnl_qdisc_get_by_parent(cache, (int)interface, TC_H_INGRESS);
    const char *kind = qdisc ? rtnl_tc_get_kind(TC_CAST(qdisc)) : NULL;
    found = kind && strcmp(kind, "clsact") == 0;
    if (qdisc) rtnl_qdisc_put(qdisc);
    nl_cache_free(cache);
  }
  if (socket) nl_socket_free(socket);
  return found;
}

// Whether a program that has our handle is a gate. Only CAP_SYS_ADMIN may look; who may not believes the handle.
static int is_gate(uint32_t id) {
  int program = bpf_prog_get_fd_by_id(id);
  if (program < 0) return errno == EPERM;
  struct bpf_prog_info info = {0};
  uint32_t size = sizeof info;
  int code = bpf_obj_get_info_by_fd(program, &info, &size);
  close(program);
  return code == 0 && strncmp(info.name, AFLOAT_GATE_NAME, strlen(AFLOAT_GATE_NAME)) == 0;
}

// The program of a gate's filter; 0 if there is none.
static uint32_t find_filter(uint32_t interface, enum bpf_tc_attach_point point) {
  LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)interface, .attach_point = point);
  LIBBPF_OPTS(bpf_tc_opts, options, .handle = HANDLE, .priority = PRIORITY);
  if (bpf_tc_query(&hook, &options)) return 0;
  return is_gate(options.prog_id) ? options.prog_id : 0;
}

static int attach_direction(uint32_t interface, enum bpf_tc_attach_point point, const struct program *program) {
  LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)interface, .attach_point = point);
  uint32_t earlier = find_filter(interface, point);
  if (earlier == program->id) return 0;
  LIBBPF_OPTS(bpf_tc_opts, options, .handle = HANDLE, .priority = PRIORITY, .prog_fd = program->descriptor,
              .flags = earlier ? BPF_TC_F_REPLACE : 0);
  int code = bpf_tc_attach(&hook, &options);
  // Another kind of filter, or one for another protocol, has the priority.
  return code == -EEXIST || code == -EINVAL ? -EBUSY : code;
}

static int attach_programs(uint32_t interface, const struct program programs[directions]) {
  LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)interface, .attach_point = BPF_TC_INGRESS | BPF_TC_EGRESS);
  int code = bpf_tc_hook_create(&hook);
  if (code && code != -EEXIST) return code;
  if (code && !has_clsact(interface)) return -EBUSY;
  for (int direction = 0; direction < directions; direction++) {
    code = attach_direction(interface, points[direction], &programs[direction]);
    if (code) {
      afloat_gate_detach(interface);
      return code;
    }
  }
  return 0;
}

int afloat_gate_attach(const struct afloat_gate *gate, uint32_t interface) {
  int ethernet = has_ethernet_header(interface);
  return ethernet < 0 ? ethernet : attach_programs(interface, ethernet ? gate->ethernet : gate->bare);
}

// The map lists an interface only while its input is marked, or the holder's forwarded packets would be dropped.
int afloat_gate_attach_further(const struct afloat_gate *gate, uint32_t interface) {
  uint32_t listed = 1;
  int code = attach_programs(interface, gate->further);
  if (code) {
    afloat_gate_forget_further(gate, interface);
    return code;
  }
  return bpf_map_update_elem(gate->further_interfaces, &interface, &listed, BPF_ANY) ? -errno : 0;
}

int afloat_gate_is_attached_further(const struct afloat_gate *gate, uint32_t interface) {
  for (int direction = 0; direction < directions; direction++) {
    if (find_filter(interface, points[direction]) != gate->further[direction].id) return 0;
  }
  return 1;
}

void afloat_gate_forget_further(const struct afloat_gate *gate, uint32_t interface) {
  bpf_map_delete_elem(gate->further_interfaces, &interface);
}

int afloat_gate_is_attached(const struct afloat_gate *gate, uint32_t interface) {
  for (int direction = 0; direction < directions; direction++) {
    uint32_t id = find_filter(interface, points[direction]);
    if (!id || (id != gate->ethernet[direction].id && id != gate->bare[direction].id)) return 0;
  }
  return 1;
}

int afloat_gate_is_present(uint32_t interface) { return find_filter(interface, BPF_TC_INGRESS) != 0; }

int afloat_gate_detach(uint32_t interface) {
  int removed = 0;
  libbpf_set_print(NULL); // that there is nothing to remove is no news
  for (int direction = 0; direction < directions; direction++) {
    if (!find_filter(interface, points[direction])) continue;
    LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)interface, .attach_point = points[direction]);
    LIBBPF_OPTS(bpf_tc_opts, options, .handle = HANDLE, .priority = PRIORITY);
    if (bpf_tc_detach(&hook, &options) == 0) removed++;
  }
  return removed;
}
