// The least that terminating TLS costs: libssl over a BIO of our own, and bytes passed on without a look at them.
//
//   tls_shuttle PEM PORT SERVER-PORT...    on the loopback, one thread
//
// This is the floor of bench_tls.py and no proxy: it blocks on slow readers and trusts everybody. One receive and one send cover
// many records. A client that ends with close_notify has had its answer, so the next client inherits its server's connection.

#include "loopback.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <string.h>

enum { AREA = 1 << 16, ROOM_FOR_RECORDS = 1 << 12 };
static char received[AREA], plain[AREA], sealed[AREA + ROOM_FOR_RECORDS];
static int received_start, received_end, sealed_count;
// Both tables go by descriptor. Only clients have a session.
static SSL *sessions[LARGEST_DESCRIPTOR];
static int other[LARGEST_DESCRIPTOR];
static int spare_servers[LARGEST_DESCRIPTOR], spare_count;
static int poller, port_count;
static char **ports;

static int bio_read(BIO *bio, char *target, int count) {
  BIO_clear_retry_flags(bio);
  if (received_start == received_end) return BIO_set_retry_read(bio), -1;
  if (count > received_end - received_start) count = received_end - received_start;
  memcpy(target, received + received_start, count);
  received_start += count;
  return count;
}

static int bio_write(BIO *bio, const char *source, int count) {
  require(sealed_count + count <= (int)sizeof sealed, "room for records");
  memcpy(sealed + sealed_count, source, count);
  sealed_count += count;
  return count;
}

static long bio_control(BIO *bio, int command, long number, void *pointer) { return command == BIO_CTRL_FLUSH; }

static void flush(int client) {
  if (sealed_count) send(client, sealed, sealed_count, MSG_NOSIGNAL);
  sealed_count = 0;
}

static int server_of(int client) {
  static int turn;
  if (!other[client]) {
    other[client] = spare_count ? spare_servers[--spare_count] : connect_to(poller, ports[turn++ % port_count]);
    other[other[client]] = client;
  }
  return other[client];
}

static void end(int client, int keeps_server) {
  int server = other[client];
  if (server && keeps_server) spare_servers[spare_count++] = server;
  if (server && !keeps_server) close(server);
  SSL_free(sessions[client]);
  ERR_clear_error();
  sessions[client] = NULL;
  other[client] = other[server] = 0;
  close(client);
}

static void from_client(int client, int has_hung_up) {
  int error = SSL_ERROR_WANT_READ, got, count;
  do {
    got = recv(client, received, AREA, MSG_DONTWAIT);
    if (got <= 0) break;
    received_start = 0;
    received_end = got;
    do {
      count = SSL_read(sessions[client], plain, AREA);
      if (count > 0) send(server_of(client), plain, count, MSG_NOSIGNAL);
    } while (count > 0 && received_start < received_end);
    if (count <= 0) error = SSL_get_error(sessions[client], count);
    flush(client);
  } while (got == AREA && error == SSL_ERROR_WANT_READ);
  if (has_hung_up || error != SSL_ERROR_WANT_READ) end(client, error == SSL_ERROR_ZERO_RETURN);
}

static void from_server(int server, int has_hung_up) {
  int client = other[server], got;
  do {
    got = recv(server, plain, AREA, MSG_DONTWAIT);
    if (got > 0) SSL_write(sessions[client], plain, got);
    flush(client);
  } while (got == AREA);
  if (has_hung_up) end(client, 0);
}

static void accept_all(int listener, SSL_CTX *context, BIO_METHOD *method) {
  for (int client; (client = accept(listener, NULL, NULL)) >= 0;) {
    watch(poller, client);
    BIO *bio = BIO_new(method);
    BIO_set_init(bio, 1);
    sessions[client] = SSL_new(context);
    SSL_set_bio(sessions[client], bio, bio);
    SSL_set_accept_state(sessions[client]);
  }
}

int main(int count, char **words) {
  if (count < 4) return fprintf(stderr, "tls_shuttle PEM PORT SERVER-PORT...\n"), 2;
  SSL_CTX *context = SSL_CTX_new(TLS_server_method());
  require(SSL_CTX_use_certificate_chain_file(context, words[1]) == 1, words[1]);
  require(SSL_CTX_use_PrivateKey_file(context, words[1], SSL_FILETYPE_PEM) == 1, words[1]);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 1);
  BIO_METHOD *method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "areas");
  BIO_meth_set_read(method, bio_read);
  BIO_meth_set_write(method, bio_write);
  BIO_meth_set_ctrl(method, bio_control);
  ports = words + 3;
  port_count = count - 3;
  poller = epoll_create1(0);
  int listener = listen_on(poller, words[2]);
  for (;;) {
    struct epoll_event events[BATCH];
    int ready = epoll_wait(poller, events, BATCH, -1), has_callers = 0;
    for (int place = 0; place < ready; place++) {
      int from = events[place].data.fd, has_hung_up = events[place].events & HANGUP;
      if (from == listener) has_callers = 1;
      else if (sessions[from]) from_client(from, has_hung_up);
      else if (other[from]) from_server(from, has_hung_up);
    }
    // New clients come last, so that no event of this batch meets a descriptor that was used again.
    if (has_callers) accept_all(listener, context, method);
  }
}
