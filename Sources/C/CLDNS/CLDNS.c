// ldns writes, signs and parses the messages. The sockets are ours, since the time limits of ldns hold per read only.
#define _GNU_SOURCE
#include "CLDNS.h"
#include "../LazyLibrary.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

// From the headers of ldns; the numbers and the signatures are part of the ABI of libldns.so.3.
enum {
  type_a = 1, type_cname = 5, type_soa = 6, type_aaaa = 28, class_in = 1, class_any = 255, flag_recursion = 8,
  opcode_update = 5, section_update = 2, tsig_mac = 3, tsig_error = 5,
};
enum { header_size = 12, largest_message = 65535, largest_datagram = 1232, fudge_seconds = 300, resend_milliseconds = 700 };
typedef struct packet packet;
typedef struct record record;
typedef struct field field;
typedef struct list list;

#define CALLS(X) \
  X(int, pkt_query_new_frm_str, packet **, const char *, int, int, uint16_t) \
  X(void, pkt_free, packet *) \
  X(void, pkt_set_id, packet *, uint16_t) \
  X(void, pkt_set_opcode, packet *, int) \
  X(void, pkt_set_edns_udp_size, packet *, uint16_t) \
  X(bool, pkt_push_rr, packet *, int, record *) \
  X(list *, pkt_answer, const packet *) \
  X(list *, pkt_authority, const packet *) \
  X(list *, pkt_additional, const packet *) \
  X(record *, pkt_tsig, const packet *) \
  X(int, pkt_tsig_sign, packet *, const char *, const char *, uint16_t, const char *, const field *) \
  X(bool, pkt_tsig_verify, packet *, const uint8_t *, size_t, const char *, const char *, const field *) \
  X(int, pkt2wire, uint8_t **, const packet *, size_t *) \
  X(int, wire2pkt, packet **, const uint8_t *, size_t) \
  X(int, rr_new_frm_str, record **, const char *, uint32_t, const field *, field **) \
  X(record *, rr_new, void) \
  X(void, rr_set_owner, record *, field *) \
  X(void, rr_set_type, record *, int) \
  X(void, rr_set_class, record *, int) \
  X(void, rr_set_ttl, record *, uint32_t) \
  X(field *, rr_rdf, const record *, size_t) \
  X(char *, rr2str, const record *) \
  X(size_t, rr_list_rr_count, const list *) \
  X(record *, rr_list_rr, const list *, size_t) \
  X(field *, dname_new_frm_str, const char *) \
  X(uint16_t, rdf2native_int16, const field *)

#define DECLARE(result, name, ...) result (*name)(__VA_ARGS__);
static struct { CALLS(DECLARE) } ldns;
#define FIND(result, name, ...) {&ldns.name, "ldns_" #name},
static const lazy_call calls[] = {CALLS(FIND) {0}};

const char *afloat_dns_load(void) { return lazy_load("libldns.so.3", calls, 0); }

static int64_t now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

static bool await(int socket, short event, int64_t deadline) {
  for (int64_t rest; (rest = deadline - now()) > 0;)
    if (poll(&(struct pollfd){socket, event, 0}, 1, (int)rest) > 0) return true;
  errno = ETIMEDOUT;
  return false;
}

static bool transfer(int socket, short event, uint8_t *bytes, size_t count, int64_t deadline) {
  while (count) {
    if (!await(socket, event, deadline)) return false;
    ssize_t done = event == POLLOUT ? send(socket, bytes, count, MSG_NOSIGNAL) : recv(socket, bytes, count, 0);
    if (done == 0) errno = ECONNRESET;
    if (done > 0) bytes += done, count -= done;
    else if (errno != EAGAIN && errno != EINTR) return false;
  }
  return true;
}

// A reply has the ID and the opcode of its request.
static bool is_reply(const uint8_t *reply, ssize_t count, const uint8_t *request) {
  return count >= header_size && !memcmp(reply, request, 2) && (reply[2] & 0xf8) == (0x80 | (request[2] & 0x78));
}

// This and the next two functions return the size of the reply in `room`, or -1 with errno.
static ssize_t over_tcp(int socket, uint8_t *request, size_t count, uint8_t *room, int64_t deadline) {
  room[0] = count >> 8, room[1] = count & 255;
  memcpy(room + 2, request, count);
  if (!transfer(socket, POLLOUT, room, count + 2, deadline) || !transfer(socket, POLLIN, room, 2, deadline)) return -1;
  count = room[0] << 8 | room[1];
  return transfer(socket, POLLIN, room, count, deadline) ? (ssize_t)count : -1;
}

static ssize_t over_udp(int socket, uint8_t *request, size_t count, uint8_t *room, int64_t deadline) {
  while (transfer(socket, POLLOUT, request, count, deadline)) {
    int64_t resend = now() + resend_milliseconds;
    while (await(socket, POLLIN, resend < deadline ? resend : deadline)) {
      ssize_t size = recv(socket, room, largest_message, 0);
      if (is_reply(room, size, request)) return size;
      if (size < 0 && errno != EAGAIN && errno != EINTR) return -1;
    }
  }
  return -1;
}

static ssize_t converse(afloat_dns_server server, uint8_t *request, size_t count, uint8_t *room) {
  struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(server.port)};
  struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(server.port)};
  memcpy(&v4.sin_addr, server.address, 4);
  memcpy(&v6.sin6_addr, server.address, 16);
  struct sockaddr *address = server.is_v6 ? (struct sockaddr *)&v6 : (struct sockaddr *)&v4;
  int raw = socket(address->sa_family, (server.uses_tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (raw < 0) return -1;
  ssize_t size = -1;
  if (!connect(raw, address, server.is_v6 ? sizeof v6 : sizeof v4) || errno == EINPROGRESS)
    size = (server.uses_tcp ? over_tcp : over_udp)(raw, request, count, room, now() + server.milliseconds);
  int cause = errno;
  close(raw);
  errno = cause;
  return size;
}

static char *lines(const packet *message) {
  char *text = 0;
  size_t size;
  FILE *stream = open_memstream(&text, &size);
  if (!stream) return 0;
  list *sections[] = {ldns.pkt_answer(message), ldns.pkt_authority(message), ldns.pkt_additional(message)};
  for (int section = 0; section < 3; section++)
    for (size_t index = 0; index < ldns.rr_list_rr_count(sections[section]); index++) {
      char *line = ldns.rr2str(ldns.rr_list_rr(sections[section], index));
      if (line) fprintf(stream, "%d\t%s", section + 1, line);
      free(line);
    }
  fclose(stream);
  return text;
}

static afloat_dns_reply parse(const uint8_t *wire, size_t size, const packet *request, const afloat_dns_key *key) {
  afloat_dns_reply reply = {.code = wire[3] & 15, .is_authoritative = wire[2] & 4, .is_truncated = wire[2] & 2};
  packet *message = 0;
  if (ldns.wire2pkt(&message, wire, size)) {
    // A truncated reply may end inside a record.
    if (!reply.is_truncated) reply.outcome = afloat_dns_malformed;
    return reply;
  }
  reply.records = lines(message);
  record *signature = ldns.pkt_tsig(message);
  if (key && signature && ldns.rr_rdf(signature, tsig_error)) {
    reply.signature_error = ldns.rdf2native_int16(ldns.rr_rdf(signature, tsig_error));
    // The reply's signature covers the request's, so an old reply cannot pass.
    field *mac = ldns.rr_rdf(ldns.pkt_tsig(request), tsig_mac);
    reply.is_verified = ldns.pkt_tsig_verify(message, wire, size, key->name, key->secret, mac);
  }
  ldns.pkt_free(message);
  return reply;
}

static afloat_dns_reply exchange(afloat_dns_server server, const packet *request, const afloat_dns_key *key) {
  afloat_dns_reply reply = {.outcome = afloat_dns_unwritable};
  uint8_t *wire = 0, *room = malloc(largest_message + 2);
  size_t count;
  if (room && !ldns.pkt2wire(&wire, request, &count) && count <= largest_message) {
    ssize_t size = converse(server, wire, count, room);
    if (size < 0) reply = (afloat_dns_reply){.outcome = afloat_dns_unanswered, .system_error = errno};
    else if (!is_reply(room, size, wire)) reply.outcome = afloat_dns_malformed;
    else reply = parse(room, size, request, key);
  }
  free(wire);
  free(room);
  return reply;
}

static packet *question(const char *name, int type, uint16_t flags) {
  packet *message = 0;
  uint16_t id;
  if (getrandom(&id, sizeof id, 0) != sizeof id) return 0;
  if (ldns.pkt_query_new_frm_str(&message, name, type, class_in, flags)) return 0;
  ldns.pkt_set_id(message, id);
  return message;
}

static bool sign(packet *message, afloat_dns_key key) {
  return !ldns.pkt_tsig_sign(message, key.name, key.secret, fudge_seconds, key.algorithm, 0) && ldns.pkt_tsig(message);
}

bool afloat_dns_can_sign(afloat_dns_key key) {
  packet *message = question(".", type_soa, 0);
  bool is_signed = message && sign(message, key);
  ldns.pkt_free(message);
  return is_signed;
}

afloat_dns_reply afloat_dns_ask(afloat_dns_server server, const char *name, uint16_t type, bool wants_recursion) {
  packet *message = question(name, type, wants_recursion ? flag_recursion : 0);
  if (!message) return (afloat_dns_reply){.outcome = afloat_dns_unwritable};
  ldns.pkt_set_edns_udp_size(message, largest_datagram);
  afloat_dns_reply reply = exchange(server, message, 0);
  ldns.pkt_free(message);
  return reply;
}

// RFC 2136, 2.5.2: a record of class ANY without data deletes its set.
static bool push_deletion(packet *message, const char *name, int type) {
  field *owner = ldns.dname_new_frm_str(name);
  record *deletion = owner ? ldns.rr_new() : 0;
  if (!deletion) return false;
  ldns.rr_set_owner(deletion, owner);
  ldns.rr_set_type(deletion, type);
  ldns.rr_set_class(deletion, class_any);
  ldns.rr_set_ttl(deletion, 0);
  return ldns.pkt_push_rr(message, section_update, deletion);
}

static bool push_deletions(packet *message, const char *names) {
  char *copy = strdup(names), *rest = copy;
  bool is_good = copy;
  for (char *name; is_good && (name = strsep(&rest, "\n")) && *name;)
    is_good = push_deletion(message, name, type_a) && push_deletion(message, name, type_aaaa) &&
              push_deletion(message, name, type_cname);
  free(copy);
  return is_good;
}

static bool push_additions(packet *message, const char *records) {
  char *copy = strdup(records), *rest = copy;
  bool is_good = copy;
  for (char *line; is_good && (line = strsep(&rest, "\n"));) {
    record *addition = 0;
    is_good = !ldns.rr_new_frm_str(&addition, line, 0, 0, 0) && ldns.pkt_push_rr(message, section_update, addition);
  }
  free(copy);
  return is_good;
}

afloat_dns_reply afloat_dns_replace(
    afloat_dns_server server, afloat_dns_key key, const char *zone, const char *names, const char *records) {
  afloat_dns_reply reply = {.outcome = afloat_dns_unwritable};
  packet *message = question(zone, type_soa, 0);
  if (!message) return reply;
  ldns.pkt_set_opcode(message, opcode_update);
  if (push_deletions(message, names) && push_additions(message, records) && sign(message, key))
    reply = exchange(server, message, &key);
  ldns.pkt_free(message);
  return reply;
}
