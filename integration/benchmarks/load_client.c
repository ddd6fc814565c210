// The client of bench_tls.py and bench_wide.py, on the loopback, in one thread. By default it sends GET in HTTP/1.1 over TLS 1.3, with
// AES-128-GCM and X25519.
//
//   load_client [OPTION…] MODE PORT NAME PATH CONNECTIONS SECONDS PROXY-PID
//
//   kept       each connection asks again as soon as it has its response
//   paced      one kept connection after the other asks, one each millisecond
//   full       each request has a new connection, with a full handshake
//   resumed    the same with a resumed handshake
//   offered    the same, but the proxy may refuse to resume
//   idle       the connections stay open and silent
//   echo       each stream sends its body again as soon as it has come back, in one WebSocket or gRPC call
//   events     each stream reads one endless response, whose events have the size of -s
//
//   -p         no TLS                                   -r FILE    HTTP/1.1 heads to send in turn, instead of GET PATH
//   -o         TLS 1.2                                  -b FILE    the body of each request, or the message of `echo`
//   -c PEM     a client certificate                     -s SIZE    the size that each response body must have
//   -g LINE    a PROXY header; needs -p                 -f NAME    a header or trailer that each response must have
//   -m COUNT   HTTP/2, with so many streams at a time
//
// First every stream gets one response, and the program prints "ready". Only then it measures, so the figures of kept connections
// hold no handshake. It prints them as JSON. A lost connection, a wrong response or a refused ticket ends it with status 1.
// The frames that may explain such a failure go to stderr: each reset, each GOAWAY, and the end of an endless response.

#include "link.h"

#include "http1_reader.h"

#include <fcntl.h>

// Responses beyond MOST_LATENCIES are counted but not timed.
enum { OPENING_AT_ONCE = 16, MOST_LATENCIES = 1 << 22, PACE_NS = 1000000, TIMEOUT_MS = 20000, MOST_REQUESTS = 4096, MOST_FIELDS = 32 };
static enum { KEPT, PACED, FULL, RESUMED, OFFERED, IDLE, ECHO, EVENTS, MODES } mode;
static const char *const mode_names[MODES] = {"kept", "paced", "full", "resumed", "offered", "idle", "echo", "events"};
static enum { OPENING, MEASURING, ENDING } stage;

typedef struct {
  struct Connection *connection;
  int32_t id;
  int is_busy, is_open, has_field;
  long received, unsent, since;
} Stream;

typedef struct Connection {
  Link link;
  Reader reader;
  Stream *streams;
  int offers_ticket;
} Connection;

typedef struct {
  char *head;
  nghttp2_nv fields[MOST_FIELDS];
  int field_count;
} Request;

static Connection *connections, *by_descriptor[LARGEST_DESCRIPTOR];
static Request requests[MOST_REQUESTS];
static Queue body;
static long latencies[MOST_LATENCIES], responses, body_bytes, expected_size = -1, turn;
static SSL_CTX *context;
static nghttp2_session_callbacks *callbacks;
static char *port, *name, *proxy_header, *expected_field;
static int request_count, stream_count = 1, busy, is_plain, is_http2;

static int reconnects(void) { return mode == FULL || mode == RESUMED || mode == OFFERED; }

static int is_endless(void) { return mode == ECHO || mode == EVENTS; }

// Sending

static ssize_t read_body(nghttp2_session *session, int32_t id, uint8_t *bytes, size_t most, uint32_t *flags,
                         nghttp2_data_source *source, void *connection) {
  Stream *stream = source->ptr;
  size_t count = smaller(most, stream->unsent);
  memcpy(bytes, body.bytes + body.end - stream->unsent, count);
  stream->unsent -= count;
  if (!stream->unsent && mode != ECHO) *flags |= NGHTTP2_DATA_FLAG_EOF;
  return count ? (ssize_t)count : NGHTTP2_ERR_DEFERRED;
}

static void ask(Stream *stream) {
  Link *link = &stream->connection->link;
  Request *request = &requests[turn++ % request_count];
  if (!is_http2) {
    if (!stream->is_open) append_text(&link->output, request->head);
    if (stream->is_open || mode != ECHO) append(&link->output, body.bytes, body.end);
    return;
  }
  stream->unsent = body.end;
  nghttp2_data_provider provider = {{.ptr = stream}, read_body};
  if (stream->is_open) nghttp2_session_resume_data(link->session, stream->id);
  else stream->id = nghttp2_submit_request(link->session, NULL, request->fields, request->field_count, body.end ? &provider : NULL, stream);
  expect(stream->id > 0, "a stream could not be opened");
}

static void dial(Connection *connection) {
  Link *link = &connection->link;
  SSL *ssl = is_plain ? NULL : SSL_new(context);
  connection->offers_ticket = mode != FULL && link->ssl;
  if (connection->offers_ticket) SSL_set_session(ssl, SSL_get_session(link->ssl));
  if (link->descriptor) link_close(link);
  *link = (Link){.descriptor = connect_to(poller, port), .ssl = ssl};
  fcntl(link->descriptor, F_SETFL, O_NONBLOCK);
  by_descriptor[link->descriptor] = connection;
  if (proxy_header) append_text(&link->output, proxy_header);
  if (ssl) {
    SSL_set_fd(ssl, link->descriptor);
    SSL_set_tlsext_host_name(ssl, name);
    SSL_set_connect_state(ssl);
  }
  if (!is_http2) return;
  nghttp2_session_client_new(&link->session, callbacks, connection);
  open_windows(link->session);
}

static void flush(Connection *connection) { expect(link_flush(&connection->link) != LOST, "a connection was lost"); }

// Starts an operation on each stream that has none.
static void begin(Connection *connection) {
  for (Stream *stream = connection->streams; stream < connection->streams + stream_count; stream++) {
    if (stream->is_busy) continue;
    busy++;
    stream->is_busy = 1;
    stream->since = nanoseconds(CLOCK_MONOTONIC);
    if (!connection->link.descriptor || reconnects()) dial(connection);
    ask(stream);
  }
  flush(connection);
}

// Receiving

static void finish(Stream *stream) {
  expect(stream->is_busy, "a response came without a request");
  busy--;
  stream->is_busy = 0;
  if (stage == OPENING) return;
  if (responses < MOST_LATENCIES) latencies[responses] = nanoseconds(CLOCK_MONOTONIC) - stream->since;
  responses++;
}

static void receive_body(Stream *stream, long count) {
  stream->received += count;
  if (stage != OPENING) body_bytes += count;
  for (; is_endless() && stream->received >= expected_size; stream->received -= expected_size) {
    stream->is_open = 1;
    if (mode == ECHO || stream->is_busy) finish(stream);
    else if (stage == MEASURING) responses++;
  }
}

static void receive_end(Stream *stream) {
  Connection *connection = stream->connection;
  expect(!is_endless(), "an endless response has ended");
  expect(expected_size < 0 || stream->received == expected_size, "a response body has the wrong size");
  expect(!expected_field || stream->has_field, "a response lacks the expected header");
  expect(is_plain || mode == OFFERED || SSL_session_reused(connection->link.ssl) == connection->offers_ticket, "a session was not resumed");
  stream->received = stream->has_field = 0;
  finish(stream);
}

static void receive_head(Stream *stream, const char *head) {
  expect(!strncmp(head, mode == ECHO ? "HTTP/1.1 101" : "HTTP/1.1 200", 12), head);
  stream->has_field = expected_field && strcasestr(head, expected_field);
  if (mode != ECHO) return;
  stream->is_open = 1;
  ask(stream);
}

static void receive_http1(Connection *connection, const char *at, const char *end) {
  long count = 0;
  for (Found found; (found = read_part(&connection->reader, &at, end, &count));) {
    if (found == FOUND_HEAD) receive_head(connection->streams, connection->reader.text);
    else if (found == FOUND_BODY) receive_body(connection->streams, count);
    else receive_end(connection->streams);
  }
}

static int on_field(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *key, size_t key_size, const uint8_t *value,
                    size_t value_size, uint8_t flags, void *connection) {
  Stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
  if (is_endless() && frame->hd.flags & NGHTTP2_FLAG_END_STREAM) fprintf(stderr, "stream %d: %s: %s\n", frame->hd.stream_id, key, value);
  if (!strcmp((const char *)key, ":status")) expect(!strcmp((const char *)value, "200"), (const char *)value);
  if (expected_field && !strcmp((const char *)key, expected_field)) stream->has_field = 1;
  return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes, size_t count, void *connection) {
  receive_body(nghttp2_session_get_stream_user_data(session, id), count);
  return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *connection) {
  int32_t id = frame->hd.stream_id;
  if (frame->hd.type == NGHTTP2_RST_STREAM) {
    fprintf(stderr, "stream %d: RST_STREAM with %s\n", id, nghttp2_http2_strerror(frame->rst_stream.error_code));
  } else if (frame->hd.type == NGHTTP2_GOAWAY) {
    fprintf(stderr, "GOAWAY with %s, last stream %d\n", nghttp2_http2_strerror(frame->goaway.error_code), frame->goaway.last_stream_id);
  } else if (is_endless() && frame->hd.type <= NGHTTP2_HEADERS && frame->hd.flags & NGHTTP2_FLAG_END_STREAM) {
    fprintf(stderr, "stream %d: END_STREAM on %s\n", id, frame->hd.type == NGHTTP2_DATA ? "DATA" : "HEADERS");
  }
  return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t error, void *connection) {
  expect(!error, nghttp2_http2_strerror(error));
  receive_end(nghttp2_session_get_stream_user_data(session, id));
  return 0;
}

static void serve(Connection *connection) {
  static char bytes[READ_SIZE];
  Link *link = &connection->link;
  long count;
  while ((count = link_read(link, bytes)) > 0) {
    if (!is_http2) receive_http1(connection, bytes, bytes + count);
    else expect(nghttp2_session_mem_recv(link->session, (uint8_t *)bytes, count) == count, "the proxy sent invalid HTTP/2");
    // Nothing follows a whole response, so a further read would only slow the client down.
    if (!is_http2 && mode != EVENTS && !connection->streams->is_busy) break;
  }
  expect(count != LOST, "a connection was lost");
  if (stage == MEASURING && mode != PACED && mode != IDLE && mode != EVENTS) begin(connection);
  else flush(connection);
}

// The run

static void pass(int milliseconds) {
  struct epoll_event events[BATCH];
  int ready = epoll_wait(poller, events, BATCH, milliseconds);
  for (int place = 0; place < ready; place++) serve(by_descriptor[events[place].data.fd]);
}

static void wait_until_busy(int most) {
  for (long end = nanoseconds(CLOCK_MONOTONIC) + TIMEOUT_MS * 1000000L; busy > most; pass(100)) {
    expect(nanoseconds(CLOCK_MONOTONIC) < end, "a response did not come");
  }
}

static void measure(int count, long start, long end) {
  stage = MEASURING;
  for (int place = 0; place < count && mode != PACED && mode != IDLE && mode != EVENTS; place++) begin(&connections[place]);
  for (long now, tick = 0; (now = nanoseconds(CLOCK_MONOTONIC)) < end || (mode == EVENTS && !responses); pass(mode == PACED ? 1 : 100)) {
    expect(now < end + TIMEOUT_MS * 1000000L, "no event came");
    for (; mode == PACED && start + tick * PACE_NS <= now; tick++) begin(&connections[tick % count]);
  }
  stage = ENDING;
  wait_until_busy(0);
}

static int ascending(const void *left, const void *right) {
  return (*(const long *)left > *(const long *)right) - (*(const long *)left < *(const long *)right);
}

// The arguments

static void read_file(Queue *content, const char *path) {
  static char bytes[READ_SIZE];
  FILE *file = fopen(path, "r");
  require(!!file, path);
  for (size_t count; (count = fread(bytes, 1, sizeof bytes, file));) append(content, bytes, count);
  fclose(file);
}

// Keeps the head as it is for HTTP/1.1, and as fields for HTTP/2.
static void add_request(char *head) {
  expect(request_count < MOST_REQUESTS, "too many requests");
  Request *request = &requests[request_count++];
  request->head = strdup(head);
  nghttp2_nv *next = request->fields;
  *next++ = field(":method", strtok(head, " "));
  *next++ = field(":path", strtok(NULL, " "));
  *next++ = field(":scheme", is_plain ? "http" : "https");
  strtok(NULL, "\n");
  for (char *key; (key = strtok(NULL, ":\r\n"));) {
    expect(next < request->fields + MOST_FIELDS, "too many headers");
    *next++ = field(strcasecmp(key, "host") ? key : ":authority", strtok(NULL, "\r") + 1);
  }
  request->field_count = next - request->fields;
}

static void read_requests(const char *path) {
  Queue text = {0};
  read_file(&text, path);
  append(&text, NULL, 1);
  for (char *at = text.bytes, *end; (end = strstr(at, "\r\n\r\n")); at = end + 4) add_request(strndup(at, end + 4 - at));
}

// Returns the words after the options.
static char **read_options(int word_count, char **words) {
  char *heads = NULL;
  for (int option; (option = getopt(word_count, words, "poc:g:m:r:b:s:f:")) != -1;) {
    expect(option != '?', "load_client.c lists the options");
    if (option == 'p') is_plain = 1;
    if (option == 'o') SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION), SSL_CTX_set_max_proto_version(context, TLS1_2_VERSION);
    // TLS 1.2 also wants the curve of the certificate in the list.
    if (option == 'o') SSL_CTX_set1_groups_list(context, "X25519:P-256"), SSL_CTX_set_cipher_list(context, "ECDHE+AES128+AESGCM");
    if (option == 'c') use_certificate(context, optarg);
    if (option == 'g') require(asprintf(&proxy_header, "%s\r\n", optarg) > 0, "asprintf");
    if (option == 'm') is_http2 = 1, stream_count = atoi(optarg), SSL_CTX_set_alpn_protos(context, (const uint8_t *)"\2h2", 3);
    if (option == 'r') heads = optarg;
    if (option == 'b') read_file(&body, optarg);
    if (option == 's') expected_size = atol(optarg);
    if (option == 'f') expected_field = optarg;
  }
  words += optind;
  while (word_count > optind && mode < MODES && strcmp(words[0], mode_names[mode])) mode++;
  expect(word_count - optind == 7 && mode < MODES, "[OPTION…] MODE PORT NAME PATH CONNECTIONS SECONDS PROXY-PID");
  expect(stream_count == 1 || (stream_count > 1 && !reconnects()), "-m is 1 for new connections, and at least 1 otherwise");
  expect(expected_size > 0 || !is_endless(), "this mode needs -s");
  if (heads) read_requests(heads);
  else require(asprintf(&heads, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", words[3], words[2]) > 0, "asprintf"), add_request(heads);
  expect(request_count > 0, "the file of -r has no request");
  return words;
}

int main(int word_count, char **words) {
  context = new_context(TLS_client_method());
  SSL_CTX_set1_groups_list(context, "X25519");
  words = read_options(word_count, words);
  port = words[1];
  name = words[2];
  int count = atoi(words[4]);
  expect(count > 0 && count < LARGEST_DESCRIPTOR, "CONNECTIONS is out of range");
  clockid_t proxy_clock;
  expect(!clock_getcpuclockid(atoi(words[6]), &proxy_clock), "PROXY-PID names no process");
  signal(SIGPIPE, SIG_IGN);
  poller = epoll_create1(0);
  nghttp2_session_callbacks_new(&callbacks);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, on_field);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);

  connections = calloc(count, sizeof *connections);
  for (Connection *connection = connections; connection < connections + count; connection++) {
    connection->streams = calloc(stream_count, sizeof(Stream));
    for (int place = 0; place < stream_count; place++) connection->streams[place].connection = connection;
    wait_until_busy(OPENING_AT_ONCE - 1);
    begin(connection);
  }
  wait_until_busy(0);
  puts("ready");
  fflush(stdout);

  long cpu = nanoseconds(proxy_clock), start = nanoseconds(CLOCK_MONOTONIC);
  measure(count, start, start + (long)(atof(words[5]) * 1e9));
  cpu = nanoseconds(proxy_clock) - cpu;
  double seconds = (nanoseconds(CLOCK_MONOTONIC) - start) / 1e9;
  for (int place = 0; place < count; place++) link_close(&connections[place].link);
  long timed = responses < MOST_LATENCIES ? responses : MOST_LATENCIES;
  qsort(latencies, timed, sizeof *latencies, ascending);
  printf("{\"cpu_ns\": %ld, \"requests\": %ld, \"gib\": %.9f, \"per_second\": %f, \"p50_ms\": %f, \"p99_ms\": %f}\n", cpu, responses,
         body_bytes / (double)(1 << 30), responses / seconds, latencies[timed / 2] / 1e6, latencies[timed * 99 / 100] / 1e6);
}
