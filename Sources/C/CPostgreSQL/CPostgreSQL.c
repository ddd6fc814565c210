#include "CPostgreSQL.h"
#include "../LazyLibrary.h"

#include <poll.h>
#include <string.h>
#include <time.h>

// From libpq-fe.h; they have not changed since version 7.
enum { connection_ok = 0, empty_query = 0, command_ok = 1, tuples_ok = 2, sql_state = 'C', polling_reading = 1, polling_writing = 2 };

static struct {
  afloat_pq_connection *(*connect)(const char *);
  void (*finish)(afloat_pq_connection *);
  int (*status)(const afloat_pq_connection *);
  char *(*error)(const afloat_pq_connection *);
  afloat_pq_result *(*exec)(afloat_pq_connection *, const char *);
  void (*clear)(afloat_pq_result *);
  int (*result_status)(const afloat_pq_result *);
  char *(*result_error)(const afloat_pq_result *);
  char *(*error_field)(const afloat_pq_result *, int);
  int (*rows)(const afloat_pq_result *);
  int (*columns)(const afloat_pq_result *);
  char *(*value)(const afloat_pq_result *, int, int);
  int (*is_null)(const afloat_pq_result *, int, int);
  char *(*encrypt)(afloat_pq_connection *, const char *, const char *, const char *);
  afloat_pq_connection *(*start)(const char *const *, const char *const *, int);
  int (*connect_more)(afloat_pq_connection *);
  int (*socket)(const afloat_pq_connection *);
  int (*send)(afloat_pq_connection *, const char *);
  int (*consume)(afloat_pq_connection *);
  int (*is_busy)(afloat_pq_connection *);
  afloat_pq_result *(*result)(afloat_pq_connection *);
  void (*free)(void *);
} pq;

static const lazy_call calls[] = {
  {&pq.connect, "PQconnectdb"}, {&pq.finish, "PQfinish"}, {&pq.status, "PQstatus"}, {&pq.error, "PQerrorMessage"},
  {&pq.exec, "PQexec"}, {&pq.clear, "PQclear"}, {&pq.result_status, "PQresultStatus"},
  {&pq.result_error, "PQresultErrorMessage"}, {&pq.rows, "PQntuples"}, {&pq.columns, "PQnfields"},
  {&pq.value, "PQgetvalue"}, {&pq.is_null, "PQgetisnull"}, {&pq.error_field, "PQresultErrorField"},
  {&pq.start, "PQconnectStartParams"}, {&pq.connect_more, "PQconnectPoll"}, {&pq.socket, "PQsocket"},
  {&pq.send, "PQsendQuery"}, {&pq.consume, "PQconsumeInput"}, {&pq.is_busy, "PQisBusy"}, {&pq.result, "PQgetResult"},
  {&pq.encrypt, "PQencryptPasswordConn"}, {&pq.free, "PQfreemem"}, {0},
};

const char *afloat_pq_load(void) { return lazy_load("libpq.so.5", calls, 0); }

afloat_pq_connection *afloat_pq_connect(const char *settings) { return pq.connect(settings); }
void afloat_pq_finish(afloat_pq_connection *connection) { pq.finish(connection); }
int afloat_pq_is_connected(const afloat_pq_connection *connection) { return pq.status(connection) == connection_ok; }
const char *afloat_pq_error(const afloat_pq_connection *connection) { return pq.error(connection); }

afloat_pq_result *afloat_pq_exec(afloat_pq_connection *connection, const char *statement) {
  return pq.exec(connection, statement);
}

static long long milliseconds_now(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

// False at the deadline, or once the connection has no socket.
static int await_socket(afloat_pq_connection *connection, short events, long long deadline) {
  struct pollfd one = {pq.socket(connection), events, 0};
  for (long long left; one.fd >= 0 && (left = deadline - milliseconds_now()) > 0;)
    if (poll(&one, 1, (int)left) > 0) return 1;
  return 0;
}

afloat_pq_connection *afloat_pq_connect_within(const char *const *keywords, const char *const *values, int milliseconds) {
  long long deadline = milliseconds_now() + milliseconds;
  afloat_pq_connection *connection = pq.start(keywords, values, 0);
  int wanted = polling_writing;
  while ((wanted == polling_reading || wanted == polling_writing) &&
         await_socket(connection, wanted == polling_reading ? POLLIN : POLLOUT, deadline))
    wanted = pq.connect_more(connection);
  return connection;
}

afloat_pq_result *afloat_pq_exec_within(afloat_pq_connection *connection, const char *statement, int milliseconds) {
  long long deadline = milliseconds_now() + milliseconds;
  if (!pq.send(connection, statement)) return 0;
  while (pq.is_busy(connection))
    if (!await_socket(connection, POLLIN, deadline) || !pq.consume(connection)) return 0;
  return pq.result(connection);
}

void afloat_pq_clear(afloat_pq_result *result) { pq.clear(result); }
int afloat_pq_is_good(const afloat_pq_result *result) {
  int status = pq.result_status(result);
  return status == empty_query || status == command_ok || status == tuples_ok;
}
const char *afloat_pq_result_error(const afloat_pq_result *result) { return pq.result_error(result); }
const char *afloat_pq_sql_state(const afloat_pq_result *result) { return pq.error_field(result, sql_state); }
int afloat_pq_rows(const afloat_pq_result *result) { return pq.rows(result); }
int afloat_pq_columns(const afloat_pq_result *result) { return pq.columns(result); }
const char *afloat_pq_value(const afloat_pq_result *result, int row, int column) {
  return pq.is_null(result, row, column) ? 0 : pq.value(result, row, column);
}

char *afloat_pq_encrypt(afloat_pq_connection *connection, const char *password, const char *user) {
  char *theirs = pq.encrypt(connection, password, user, "scram-sha-256");
  if (!theirs) return 0;
  char *own = strdup(theirs);
  pq.free(theirs);
  return own;
}
