#include "CMariaDB.h"
#include "../LazyLibrary.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

// From mysql.h; they are part of the ABI of libmariadb.so.3.
enum { local_infile = 8, verify_certificate = 21, use_tls = 38, non_blocking = 6000, restricted_auth = 7026, wait_read = 1, wait_write = 2 };

static struct {
  int (*start_library)(int, char **, char **);
  void *(*init)(void *);
  int (*option)(void *, int, const void *);
  int (*connect)(void **, void *, const char *, const char *, const char *, const char *, unsigned, const char *, unsigned long);
  int (*connect_more)(void *, void *, int);
  int (*query)(int *, void *, const char *, unsigned long);
  int (*query_more)(void *, void *, int);
  void *(*use_result)(void *);
  unsigned (*columns)(void *);
  int (*row)(char ***, void *);
  int (*row_more)(void *, void *, int);
  void (*free_result)(void *);
  int (*socket)(void *);
  const char *(*error)(void *);
  void (*close)(void *);
} my;

struct afloat_mariadb {
  void *connection, *result;
  long long deadline;
};

static const lazy_call calls[] = {
  {&my.start_library, "mysql_server_init"}, {&my.init, "mysql_init"}, {&my.option, "mysql_options"},
  {&my.connect, "mysql_real_connect_start"}, {&my.connect_more, "mysql_real_connect_cont"},
  {&my.query, "mysql_real_query_start"}, {&my.query_more, "mysql_real_query_cont"},
  {&my.use_result, "mysql_use_result"}, {&my.columns, "mysql_field_count"}, {&my.row, "mysql_fetch_row_start"},
  {&my.row_more, "mysql_fetch_row_cont"}, {&my.free_result, "mysql_free_result"}, {&my.socket, "mysql_get_socket"},
  {&my.error, "mysql_error"}, {&my.close, "mysql_close"}, {0},
};

static void start_library(void) { my.start_library(0, 0, 0); }

const char *afloat_mariadb_load(void) { return lazy_load("libmariadb.so.3", calls, start_library); }

static long long milliseconds_now(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

// Continues a call to its end. The library cannot abandon a call, so at the deadline its socket is shut, and the call fails.
static void finish(afloat_mariadb *session, int wanted, int (*more)(void *, void *, int), void *result, void *subject) {
  while (wanted) {
    struct pollfd one = {my.socket(session->connection), (wanted & wait_read ? POLLIN : 0) | (wanted & wait_write ? POLLOUT : 0), 0};
    long long left = session->deadline - milliseconds_now();
    if (left <= 0)
      shutdown(one.fd, SHUT_RDWR);
    else if (poll(&one, 1, (int)left) <= 0)
      continue;
    wanted = more(result, subject, wanted & (wait_read | wait_write));
  }
}

afloat_mariadb *afloat_mariadb_open(int milliseconds) {
  afloat_mariadb *session = calloc(1, sizeof *session);
  if (!session) return 0;
  session->deadline = milliseconds_now() + milliseconds;
  session->connection = my.init(0);
  // The server names the plugin, and others would prompt on the terminal or send the password in clear. Releases before 3.3 lack the option.
  if (session->connection)
    my.option(session->connection, restricted_auth, "mysql_native_password,caching_sha2_password,sha256_password,client_ed25519,parsec");
  // A server may ask its client for any local file, unless that is turned off. Without verification, TLS is optional.
  const unsigned off = 0;
  const char yes = 1, no = 0;
  if (session->connection && !my.option(session->connection, non_blocking, 0) && !my.option(session->connection, local_infile, &off) &&
      !my.option(session->connection, use_tls, &yes) && !my.option(session->connection, verify_certificate, &no))
    return session;
  afloat_mariadb_close(session);
  return 0;
}

bool afloat_mariadb_connect(afloat_mariadb *session, const char *address, unsigned port, const char *user, const char *password) {
  void *connected = 0;
  int wanted = my.connect(&connected, session->connection, address, user, password, 0, port, 0, 0);
  finish(session, wanted, my.connect_more, &connected, session->connection);
  return connected;
}

bool afloat_mariadb_ask(afloat_mariadb *session, const char *statement) {
  int failed = 1;
  finish(session, my.query(&failed, session->connection, statement, strlen(statement)), my.query_more, &failed, session->connection);
  session->result = failed ? 0 : my.use_result(session->connection);
  return session->result && my.columns(session->connection) == 2;
}

char **afloat_mariadb_row(afloat_mariadb *session) {
  char **row = 0;
  finish(session, my.row(&row, session->result), my.row_more, &row, session->result);
  if (row) return row;
  my.free_result(session->result);
  session->result = 0;
  return 0;
}

const char *afloat_mariadb_error(afloat_mariadb *session) {
  const char *text = my.error(session->connection);
  return *text ? text : 0;
}

void afloat_mariadb_close(afloat_mariadb *session) {
  if (session->result) {
    // Freeing a result reads its remaining rows.
    shutdown(my.socket(session->connection), SHUT_RDWR);
    my.free_result(session->result);
  }
  if (session->connection) my.close(session->connection);
  free(session);
}
