// A connection that never blocks, with or without TLS, for load_client.c and origin.c. It queues the bytes that its socket refuses.

#include "loopback.h"

#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <string.h>
#include <time.h>

// An HTTP/2 session makes no more frames while FRAMES_AHEAD bytes wait for the socket.
enum { READ_SIZE = 1 << 18, FRAMES_AHEAD = 1 << 18, STREAM_WINDOW = 6 << 20, CONNECTION_WINDOW = 15 << 20, LOST = -1 };

typedef struct {
  char *bytes;
  size_t start, end, capacity;
} Queue;

typedef struct {
  int descriptor, watches_output;
  SSL *ssl;
  nghttp2_session *session;
  Queue output;
} Link;

static int poller;

static inline void expect(int holds, const char *error) {
  if (holds) return;
  fprintf(stderr, "%s: %s\n", program_invocation_short_name, error);
  ERR_print_errors_fp(stderr);
  exit(1);
}

static inline long nanoseconds(clockid_t clock) {
  struct timespec time;
  require(!clock_gettime(clock, &time), "clock_gettime");
  return time.tv_sec * 1000000000L + time.tv_nsec;
}

static inline size_t smaller(size_t one, size_t other) { return one < other ? one : other; }

static inline size_t queued(const Queue *queue) { return queue->end - queue->start; }

// Without `bytes`, it appends zeros.
static inline void append(Queue *queue, const void *bytes, size_t count) {
  if (!count) return;
  if (!queued(queue)) queue->start = queue->end = 0;
  if (queue->end + count > queue->capacity) {
    queue->capacity = 2 * (queue->end + count);
    require(!!(queue->bytes = realloc(queue->bytes, queue->capacity)), "realloc");
  }
  if (bytes) memcpy(queue->bytes + queue->end, bytes, count);
  else memset(queue->bytes + queue->end, 0, count);
  queue->end += count;
}

static inline void append_text(Queue *queue, const char *text) { append(queue, text, strlen(text)); }

static inline SSL_CTX *new_context(const SSL_METHOD *method) {
  SSL_CTX *context = SSL_CTX_new(method);
  SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
  SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256");
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_CTX_set_read_ahead(context, 1);
  return context;
}

static inline void use_certificate(SSL_CTX *context, const char *pem) {
  expect(SSL_CTX_use_certificate_chain_file(context, pem) && SSL_CTX_use_PrivateKey_file(context, pem, SSL_FILETYPE_PEM), pem);
}

// Turns the result of a read or write into a count of bytes, 0 for "wait", or LOST.
static inline long outcome(Link *link, long result) {
  if (result > 0) return result;
  if (!link->ssl) return result < 0 && errno == EAGAIN ? 0 : LOST;
  int error = SSL_get_error(link->ssl, result);
  return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? 0 : LOST;
}

static inline long link_read(Link *link, char *bytes) {
  return outcome(link, link->ssl ? SSL_read(link->ssl, bytes, READ_SIZE) : recv(link->descriptor, bytes, READ_SIZE, 0));
}

static inline void queue_frames(Link *link) {
  const uint8_t *frame;
  for (ssize_t size; queued(&link->output) < FRAMES_AHEAD && (size = nghttp2_session_mem_send(link->session, &frame));) {
    expect(size > 0, nghttp2_strerror(size));
    append(&link->output, frame, size);
  }
}

// Sends as much as the socket takes. Returns 0 or LOST.
static inline long link_flush(Link *link) {
  for (Queue *output = &link->output;;) {
    if (link->session && !queued(output)) queue_frames(link);
    if (!queued(output)) return 0;
    char *bytes = output->bytes + output->start;
    long count = outcome(link, link->ssl ? SSL_write(link->ssl, bytes, queued(output)) : send(link->descriptor, bytes, queued(output), 0));
    if (count == 0 && !link->watches_output && (!link->ssl || SSL_want_write(link->ssl))) {
      struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, .data.fd = link->descriptor};
      link->watches_output = !epoll_ctl(poller, EPOLL_CTL_MOD, link->descriptor, &event);
    }
    if (count <= 0) return count;
    output->start += count;
  }
}

static inline void link_close(Link *link) {
  if (link->ssl) SSL_shutdown(link->ssl);
  SSL_free(link->ssl);
  ERR_clear_error();
  nghttp2_session_del(link->session);
  free(link->output.bytes);
  close(link->descriptor);
  *link = (Link){0};
}

// The windows are those of Chromium.
static inline void open_windows(nghttp2_session *session) {
  nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW};
  nghttp2_submit_settings(session, 0, &window, 1);
  nghttp2_session_set_local_window_size(session, 0, 0, CONNECTION_WINDOW);
}

static inline nghttp2_nv field(const char *name, const char *value) {
  return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}
