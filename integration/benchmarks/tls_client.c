// The client of bench_tls.py: GET over TLS 1.3 with AES-128-GCM and X25519, on the loopback, in one thread.
//
//   tls_client MODE PORT NAME PATH CONNECTIONS SECONDS PROXY-PID
//
//   kept       each connection asks again as soon as it has its answer
//   paced      one kept connection after the other asks, one each millisecond
//   full       each request has a new connection with a full handshake
//   resumed    the same with a resumed handshake
//   idle       the connections stay open and silent
//
// First every connection gets one answer, and the program prints "ready". Only then it measures, so the figures of kept connections
// hold no handshake. It prints them as JSON. A lost connection, a status other than 200 or a refused ticket ends it with status 1.

#include "loopback.h"

#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <string.h>
#include <time.h>

// Answers beyond MOST_LATENCIES are counted but not timed.
enum { OPENING_AT_ONCE = 16, MOST_LATENCIES = 1 << 22, PACE_NS = 1000000, PATIENCE_MS = 20000, RECORD = 1 << 14 };
static enum { KEPT, PACED, FULL, RESUMED, IDLE, MODES } mode;
static const char *const mode_names[MODES] = {"kept", "paced", "full", "resumed", "idle"};
static enum { OPENING, MEASURING, ENDING } stage;

typedef struct {
  SSL *ssl;
  enum { RESTING, HANDSHAKE, HEAD, BODY } phase;
  int offers_ticket;
  long missing, since;
} Connection;

static Connection connections[LARGEST_DESCRIPTOR], *by_descriptor[LARGEST_DESCRIPTOR];
static long latencies[MOST_LATENCIES], answers, body_bytes;
static SSL_CTX *context;
static char request[1024], *port, *name;
static int poller, request_size, busy;

static long nanoseconds(clockid_t clock) {
  struct timespec time;
  require(!clock_gettime(clock, &time), "clock_gettime");
  return time.tv_sec * 1000000000L + time.tv_nsec;
}

static void expect(int holds, const char *fault) {
  if (holds) return;
  fprintf(stderr, "tls_client: %s\n", fault);
  ERR_print_errors_fp(stderr);
  exit(1);
}

static int must_wait(Connection *connection, int result) {
  if (result <= 0) expect(SSL_get_error(connection->ssl, result) == SSL_ERROR_WANT_READ, "a connection was lost");
  return result <= 0;
}

static void ask(Connection *connection) {
  expect(SSL_write(connection->ssl, request, request_size) == request_size, "a request could not be sent");
  connection->phase = HEAD;
}

static void shake_hands(Connection *connection) {
  if (must_wait(connection, SSL_connect(connection->ssl))) return;
  expect(SSL_session_reused(connection->ssl) == connection->offers_ticket, "a session was not resumed");
  ask(connection);
}

static void hang_up(Connection *connection) {
  int descriptor = SSL_get_fd(connection->ssl);
  SSL_shutdown(connection->ssl);
  SSL_free(connection->ssl);
  close(descriptor);
}

static void dial(Connection *connection) {
  SSL *ssl = SSL_new(context);
  connection->offers_ticket = mode == RESUMED && connection->ssl;
  if (connection->offers_ticket) SSL_set_session(ssl, SSL_get_session(connection->ssl));
  if (connection->ssl) hang_up(connection);
  int descriptor = connect_to(poller, port);
  fcntl(descriptor, F_SETFL, O_NONBLOCK);
  SSL_set_fd(ssl, descriptor);
  SSL_set_tlsext_host_name(ssl, name);
  by_descriptor[descriptor] = connection;
  connection->ssl = ssl;
  connection->phase = HANDSHAKE;
  shake_hands(connection);
}

static void begin(Connection *connection) {
  busy++;
  connection->since = nanoseconds(CLOCK_MONOTONIC);
  if (!connection->ssl || mode == FULL || mode == RESUMED) dial(connection);
  else ask(connection);
}

static void finish(Connection *connection) {
  busy--;
  connection->phase = RESTING;
  if (stage == OPENING) return;
  if (answers < MOST_LATENCIES) latencies[answers] = nanoseconds(CLOCK_MONOTONIC) - connection->since;
  answers++;
  if (stage == MEASURING && mode != PACED) begin(connection);
}

static void receive(Connection *connection) {
  static char text[RECORD + 1];
  for (int count; !must_wait(connection, count = SSL_read(connection->ssl, text, RECORD));) {
    expect(connection->phase != RESTING, "bytes came without a request");
    if (connection->phase == HEAD) {
      text[count] = 0;
      char *end = strstr(text, "\r\n\r\n"), *length = strcasestr(text, "content-length:");
      expect(end && length && !strncmp(text, "HTTP/1.1 200", 12), text);
      connection->missing = atol(strchr(length, ':') + 1);
      connection->phase = BODY;
      count -= end + 4 - text;
    }
    if (stage != OPENING) body_bytes += count;
    connection->missing -= count;
    if (connection->missing == 0) return finish(connection);
  }
}

static int pass(int milliseconds) {
  struct epoll_event events[BATCH];
  int ready = epoll_wait(poller, events, BATCH, milliseconds);
  for (int place = 0; place < ready; place++) {
    Connection *connection = by_descriptor[events[place].data.fd];
    if (connection->phase == HANDSHAKE) shake_hands(connection);
    else receive(connection);
  }
  return ready;
}

static void wait_until_busy(int most) {
  while (busy > most) expect(pass(PATIENCE_MS), "an answer did not come");
}

static void measure(int count, long start, long end) {
  stage = MEASURING;
  for (int place = 0; place < count && mode != PACED && mode != IDLE; place++) begin(&connections[place]);
  for (long now, turn = 0; (now = nanoseconds(CLOCK_MONOTONIC)) < end; pass(mode == PACED ? 1 : 100)) {
    for (; mode == PACED && start + turn * PACE_NS <= now; turn++) {
      if (connections[turn % count].phase == RESTING) begin(&connections[turn % count]);
    }
  }
  stage = ENDING;
  wait_until_busy(0);
}

static int ascending(const void *left, const void *right) {
  return (*(const long *)left > *(const long *)right) - (*(const long *)left < *(const long *)right);
}

int main(int word_count, char **words) {
  while (word_count > 1 && mode < MODES && strcmp(words[1], mode_names[mode])) mode++;
  expect(word_count == 8 && mode < MODES, "kept|paced|full|resumed|idle PORT NAME PATH CONNECTIONS SECONDS PROXY-PID");
  port = words[2];
  name = words[3];
  request_size = snprintf(request, sizeof request, "GET %.500s HTTP/1.1\r\nHost: %.255s\r\n\r\n", words[4], name);
  int count = atoi(words[5]);
  expect(count > 0 && count < LARGEST_DESCRIPTOR, "CONNECTIONS is out of range");
  clockid_t proxy_clock;
  expect(!clock_getcpuclockid(atoi(words[7]), &proxy_clock), "PROXY-PID names no process");
  signal(SIGPIPE, SIG_IGN);
  poller = epoll_create1(0);
  context = SSL_CTX_new(TLS_client_method());
  SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
  SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256");
  SSL_CTX_set1_groups_list(context, "X25519");
  SSL_CTX_set_read_ahead(context, 1);

  for (int place = 0; place < count; place++) {
    wait_until_busy(OPENING_AT_ONCE - 1);
    begin(&connections[place]);
  }
  wait_until_busy(0);
  puts("ready");
  fflush(stdout);

  long cpu = nanoseconds(proxy_clock), start = nanoseconds(CLOCK_MONOTONIC);
  measure(count, start, start + (long)(atof(words[6]) * 1e9));
  cpu = nanoseconds(proxy_clock) - cpu;
  double seconds = (nanoseconds(CLOCK_MONOTONIC) - start) / 1e9;
  for (int place = 0; place < count; place++) hang_up(&connections[place]);
  long timed = answers < MOST_LATENCIES ? answers : MOST_LATENCIES;
  qsort(latencies, timed, sizeof *latencies, ascending);
  printf("{\"cpu_ns\": %ld, \"requests\": %ld, \"gib\": %.9f, \"per_second\": %f, \"p50_ms\": %f, \"p99_ms\": %f}\n", cpu, answers,
         body_bytes / (double)(1 << 30), answers / seconds, latencies[timed / 2] / 1e6, latencies[timed * 99 / 100] / 1e6);
}
