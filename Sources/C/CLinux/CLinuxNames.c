// Bodies of CLinuxNames.h.
#define _GNU_SOURCE
#include "CLinuxNames.h"

#include <endian.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <resolv.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

int afloat_look_up(const char *name, struct afloat_name_address *list, int room) {
  struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
  struct addrinfo *found = NULL;
  int code = getaddrinfo(name, NULL, &hints, &found);
  if (code == EAI_SYSTEM) return -1000 - errno;
  if (code != 0) return code;
  int count = 0;
  for (const struct addrinfo *next = found; next && count < room; next = next->ai_next) {
    struct afloat_name_address *place = list + count;
    memset(place, 0, sizeof *place);
    if (next->ai_family == AF_INET) {
      place->family = 4;
      memcpy(place->address, &((const struct sockaddr_in *)next->ai_addr)->sin_addr, 4);
    } else if (next->ai_family == AF_INET6) {
      place->family = 6;
      memcpy(place->address, &((const struct sockaddr_in6 *)next->ai_addr)->sin6_addr, 16);
    } else {
      continue;
    }
    count++;
  }
  freeaddrinfo(found);
  return count;
}

// glibc uses the extended slot of each entry without a family, and `res_nclose` frees those slots.
static int use_servers(res_state state, const struct afloat_name_server *servers, int count) {
  for (int index = 0; index < MAXNS; index++) {
    free(state->_u._ext.nsaddrs[index]);
    state->_u._ext.nsaddrs[index] = NULL;
    state->_u._ext.nssocks[index] = -1;
  }
  state->nscount = count < MAXNS ? count : MAXNS;
  for (int index = 0; index < state->nscount; index++) {
    const struct afloat_name_server *server = servers + index;
    state->nsaddr_list[index] = (struct sockaddr_in){
        .sin_family = server->family == 4 ? AF_INET : 0, .sin_port = htons(server->port), .sin_addr = {htonl((uint32_t)server->low)}};
    if (server->family == 4) continue;
    struct sockaddr_in6 *wide = state->_u._ext.nsaddrs[index] = malloc(sizeof *wide);
    if (!wide) return EAI_MEMORY;
    *wide = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(server->port)};
    memcpy(&wide->sin6_addr, (uint64_t[]){htobe64(server->high), htobe64(server->low)}, 16);
  }
  return 0;
}

static int query(res_state state, const char *name, uint8_t family, struct afloat_name_address *list, int room) {
  unsigned char response[NS_MAXMSG];
  const ns_type type = family == 4 ? ns_t_a : ns_t_aaaa;
  const int length = res_nquery(state, name, ns_c_in, type, response, sizeof response);
  if (length < 0) return state->res_h_errno == NO_DATA ? 0 : state->res_h_errno == HOST_NOT_FOUND ? EAI_NONAME : EAI_AGAIN;
  ns_msg message;
  if (length > NS_MAXMSG || ns_initparse(response, length, &message) != 0) return EAI_FAIL;
  int count = 0;
  for (int index = 0; index < ns_msg_count(message, ns_s_an) && count < room; index++) {
    ns_rr record;
    if (ns_parserr(&message, ns_s_an, index, &record) != 0) return EAI_FAIL;
    if (ns_rr_type(record) != type || ns_rr_rdlen(record) != (family == 4 ? 4 : 16)) continue;
    list[count] = (struct afloat_name_address){.family = family};
    memcpy(list[count++].address, ns_rr_rdata(record), ns_rr_rdlen(record));
  }
  return count;
}

int afloat_look_up_at(const char *name, const struct afloat_name_server *servers, int server_count,
                      struct afloat_name_address *list, int room) {
  struct __res_state state = {0};
  if (res_ninit(&state) != 0) return -1000 - errno;
  // Without EDNS, Consul responds with only three of a name's addresses.
  state.options |= RES_USE_EDNS0;
  int count = use_servers(&state, servers, server_count);
  if (count == 0) count = query(&state, name, 4, list, room);
  if (count >= 0) {
    // Some servers mishandle AAAA, which must not cost a name its IPv4 addresses.
    const int more = query(&state, name, 6, list + count, room - count);
    if (more > 0 || count == 0) count += more;
  }
  res_nclose(&state);
  return count;
}

_Static_assert(EAI_NONAME < 0 && EAI_SYSTEM > -1000, "codes of getaddrinfo are small and negative");

const char *afloat_look_up_words(int code) { return code <= -1000 ? strerrordesc_np(-1000 - code) : gai_strerror(code); }

void afloat_limit_look_ups(void) { setenv("RES_OPTIONS", "timeout:2 attempts:2", 0); }
