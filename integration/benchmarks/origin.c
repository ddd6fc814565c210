// The server behind the proxies of bench_wide.py, in one thread.
//
//   origin PORT PEM COUNTERS
//
// PORT speaks HTTP/1.1. The next three ports speak HTTP/1.1 in TLS, HTTP/2, and HTTP/1.1 after a PROXY header. A path ends with
//
//   /bytes/SIZE           a body of that size
//   /chunks/COUNT/SIZE    a chunked body; HTTP/1.1 only
//   /upload/SIZE          a short response, after a request body of exactly that size
//   /echo                 the client's bytes, in a WebSocket or a gRPC call
//   /events/SIZE          endless server-sent events or gRPC messages; all such streams share EVENTS_PER_TICK
//
// Any other request ends the program. The file COUNTERS holds the numbers of requests and connections, as two native longs.

#include "link.h"

#include "http1_reader.h"

#include <fcntl.h>
#include <sys/mman.h>

enum { PLAIN, TLS, HTTP2, PROXIED, PORTS };
enum { SHORT_BODY = 64, TICK_NS = 1000000, EVENTS_PER_TICK = 16, MOST_SUBSCRIBERS = 4096, GRPC_PREFIX = 5 };
static const char proxy_header[] = "PROXY TCP4 198.51.100.7 ";

typedef struct Call {
  struct Peer *peer;
  struct Call *next;
  int32_t stream;
  enum { BYTES, CHUNKS, UPLOAD, ECHO, EVENTS } kind;
  long size, chunks, received;
  int is_complete;
  // The response body that HTTP/2 has not framed yet.
  Queue body;
} Call;

typedef struct Peer {
  Link link;
  int needs_proxy_header;
  Reader reader;
  // HTTP/1.1 has one call at a time, and HTTP/2 a list.
  Call only, *calls;
} Peer;

static Peer *peers[LARGEST_DESCRIPTOR];
static Call *subscribers[MOST_SUBSCRIBERS];
static int subscriber_count;
static struct { long requests, connections; } *counters;
static SSL_CTX *context;
static nghttp2_session_callbacks *callbacks;

static void read_path(Call *call, const char *path) {
  const char *at;
  counters->requests++;
  call->received = 0;
  if ((at = strstr(path, "/bytes/")) && sscanf(at, "/bytes/%ld", &call->size) == 1) call->kind = BYTES;
  else if ((at = strstr(path, "/chunks/")) && sscanf(at, "/chunks/%ld/%ld", &call->chunks, &call->size) == 2) call->kind = CHUNKS;
  else if ((at = strstr(path, "/upload/")) && sscanf(at, "/upload/%ld", &call->size) == 1) call->kind = UPLOAD;
  else if ((at = strstr(path, "/events/")) && sscanf(at, "/events/%ld", &call->size) == 1) call->kind = EVENTS;
  else if (strstr(path, "/echo")) call->kind = ECHO;
  else expect(0, path);
  if (call->kind != EVENTS) return;
  expect(subscriber_count < MOST_SUBSCRIBERS, "too many streams of events");
  subscribers[subscriber_count++] = call;
}

static void unsubscribe(Call *call) {
  for (int place = 0; call->kind == EVENTS && place < subscriber_count; place++) {
    if (subscribers[place] == call) subscribers[place] = subscribers[--subscriber_count];
  }
}

static long response_size(Call *call) {
  expect(call->received == (call->kind == UPLOAD ? call->size : 0), "a request body has the wrong size");
  return call->kind == UPLOAD ? SHORT_BODY : call->size;
}

// HTTP/1.1

static void append_chunk(Queue *output, long size) {
  char line[32];
  append(output, line, sprintf(line, "%lx\r\n", size));
  append(output, NULL, size);
  append_text(output, "\r\n");
}

static void respond_http1(Call *call, Queue *output) {
  char line[64];
  long size = response_size(call);
  append_text(output, "HTTP/1.1 200 OK\r\nServer: origin\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\n");
  append_text(output, call->kind == EVENTS ? "Content-Type: text/event-stream\r\n" : "Content-Type: text/plain\r\n");
  if (call->kind == BYTES || call->kind == UPLOAD) {
    append(output, line, sprintf(line, "Content-Length: %ld\r\n\r\n", size));
    return append(output, NULL, size);
  }
  append_text(output, "Transfer-Encoding: chunked\r\n\r\n");
  for (long chunk = 0; call->kind == CHUNKS && chunk <= call->chunks; chunk++) append_chunk(output, chunk < call->chunks ? size : 0);
}

static void receive_head(Peer *peer) {
  const char *head = peer->reader.text;
  expect(!peer->needs_proxy_header || !strncmp(head, proxy_header, strlen(proxy_header)), "the client's PROXY header is missing");
  peer->needs_proxy_header = 0;
  expect(!peer->link.ssl || SSL_get_negotiated_group(peer->link.ssl) == NID_X25519, "a proxy prefers another group than X25519");
  read_path(&peer->only, head);
  if (peer->only.kind != ECHO) return;
  // The client always sends the sample key of RFC 6455.
  append_text(&peer->link.output, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
                                  "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n");
}

static void receive_http1(Peer *peer, const char *at, const char *end) {
  long count = 0;
  for (Found found; (found = read_part(&peer->reader, &at, end, &count));) {
    if (found == FOUND_HEAD) receive_head(peer);
    else if (found == FOUND_END) respond_http1(&peer->only, &peer->link.output);
    else if (peer->only.kind == ECHO) append(&peer->link.output, at - count, count);
    else peer->only.received += count;
  }
}

// HTTP/2

static ssize_t read_body(nghttp2_session *session, int32_t stream, uint8_t *bytes, size_t most, uint32_t *flags,
                         nghttp2_data_source *source, void *peer) {
  Call *call = source->ptr;
  size_t count = smaller(most, queued(&call->body));
  if (count) memcpy(bytes, call->body.bytes + call->body.start, count);
  call->body.start += count;
  if (queued(&call->body) || !call->is_complete) return count ? (ssize_t)count : NGHTTP2_ERR_DEFERRED;
  *flags |= NGHTTP2_DATA_FLAG_EOF;
  if (call->kind != ECHO) return count;
  *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
  nghttp2_nv status = field("grpc-status", "0");
  nghttp2_submit_trailer(session, stream, &status, 1);
  return count;
}

static void respond_http2(Call *call, nghttp2_nv framing) {
  nghttp2_nv fields[] = {field(":status", "200"), framing};
  nghttp2_submit_response(call->peer->link.session, call->stream, fields, 2, &(nghttp2_data_provider){{.ptr = call}, read_body});
}

static int on_field(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t name_size, const uint8_t *value,
                    size_t value_size, uint8_t flags, void *user) {
  if (strcmp((const char *)name, ":path")) return 0;
  Peer *peer = user;
  Call *call = malloc(sizeof *call);
  *call = (Call){.peer = peer, .next = peer->calls, .stream = frame->hd.stream_id};
  peer->calls = call;
  read_path(call, (const char *)value);
  return nghttp2_session_set_stream_user_data(session, call->stream, call);
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t count, void *peer) {
  Call *call = nghttp2_session_get_stream_user_data(session, stream);
  if (call->kind == ECHO) append(&call->body, bytes, count);
  else call->received += count;
  return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *peer) {
  Call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
  if (!call || frame->hd.type > NGHTTP2_HEADERS) return 0;
  call->is_complete = call->kind != EVENTS && frame->hd.flags & NGHTTP2_FLAG_END_STREAM;
  if (call->kind == ECHO || call->kind == EVENTS) {
    if (frame->hd.type == NGHTTP2_HEADERS) respond_http2(call, field("content-type", "application/grpc"));
    else nghttp2_session_resume_data(session, call->stream);
  } else if (call->is_complete) {
    char length[32];
    append(&call->body, NULL, response_size(call));
    sprintf(length, "%zu", queued(&call->body));
    respond_http2(call, field("content-length", length));
  }
  return 0;
}

static void forget(Call **place) {
  Call *call = *place;
  *place = call->next;
  unsubscribe(call);
  free(call->body.bytes);
  free(call);
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t error, void *peer) {
  Call **place = &((Peer *)peer)->calls;
  while (*place && (*place)->stream != stream) place = &(*place)->next;
  if (*place) forget(place);
  return 0;
}

// Connections

static void admit(int descriptor, int port) {
  watch(poller, descriptor);
  counters->connections++;
  Peer *peer = peers[descriptor] = calloc(1, sizeof *peer);
  peer->link.descriptor = descriptor;
  peer->only.peer = peer;
  peer->needs_proxy_header = port == PROXIED;
  if (port == TLS) {
    SSL_set_fd(peer->link.ssl = SSL_new(context), descriptor);
    SSL_set_accept_state(peer->link.ssl);
  } else if (port == HTTP2) {
    nghttp2_session_server_new(&peer->link.session, callbacks, peer);
    open_windows(peer->link.session);
  }
}

static void serve(Peer *peer) {
  static char bytes[READ_SIZE];
  long count;
  while ((count = link_read(&peer->link, bytes)) > 0) {
    if (!peer->link.session) receive_http1(peer, bytes, bytes + count);
    else expect(nghttp2_session_mem_recv(peer->link.session, (uint8_t *)bytes, count) == count, "a proxy sent invalid HTTP/2");
  }
  if (count != LOST && link_flush(&peer->link) != LOST) return;
  peers[peer->link.descriptor] = NULL;
  link_close(&peer->link);
  unsubscribe(&peer->only);
  while (peer->calls) forget(&peer->calls);
  free(peer);
}

// A stream that has not sent its last event is skipped, so the queues stay short.
static void send_event(Call *call) {
  Link *link = &call->peer->link;
  if (queued(&link->output) || queued(&call->body)) return;
  if (link->session) {
    uint32_t size = htonl(call->size - GRPC_PREFIX);
    append(&call->body, NULL, 1);
    append(&call->body, &size, sizeof size);
    append(&call->body, NULL, call->size - GRPC_PREFIX);
    nghttp2_session_resume_data(link->session, call->stream);
  } else {
    append_chunk(&link->output, call->size);
  }
  link_flush(link);
}

static void send_due_events(void) {
  static long due, turn;
  if (!subscriber_count || nanoseconds(CLOCK_MONOTONIC) < due) return;
  due = nanoseconds(CLOCK_MONOTONIC) + TICK_NS;
  for (int event = 0; event < EVENTS_PER_TICK && subscriber_count; event++) send_event(subscribers[turn++ % subscriber_count]);
}

int main(int word_count, char **words) {
  expect(word_count == 4, "PORT PEM COUNTERS");
  signal(SIGPIPE, SIG_IGN);
  counters = mmap(NULL, sizeof *counters, PROT_READ | PROT_WRITE, MAP_SHARED, open(words[3], O_RDWR), 0);
  require(counters != MAP_FAILED, words[3]);
  use_certificate(context = new_context(TLS_server_method()), words[2]);
  nghttp2_session_callbacks_new(&callbacks);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, on_field);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
  poller = epoll_create1(0);
  int listeners[PORTS];
  // A large pool needs many addresses, so the server listens on all of its namespace.
  for (int port = 0; port < PORTS; port++) {
    listeners[port] = listen_at(poller, (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(atoi(words[1]) + port)});
  }
  for (;; send_due_events()) {
    struct epoll_event events[BATCH];
    int ready = epoll_wait(poller, events, BATCH, subscriber_count ? 1 : -1);
    for (int place = 0; place < ready; place++) {
      int descriptor = events[place].data.fd, client;
      if (peers[descriptor]) serve(peers[descriptor]);
      for (int port = 0; port < PORTS; port++) {
        while (descriptor == listeners[port] && (client = accept4(descriptor, NULL, NULL, SOCK_NONBLOCK)) >= 0) admit(client, port);
      }
    }
  }
}
