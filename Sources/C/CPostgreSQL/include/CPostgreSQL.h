// The few calls of libpq that hooks and checks need. The library is loaded when it is asked for: it comes with PostgreSQL, and a node without one
// does without.
#pragma once

typedef struct afloat_pq_connection afloat_pq_connection;
typedef struct afloat_pq_result afloat_pq_result;

// Nil once the library is there, else why it cannot be had.
const char *afloat_pq_load(void);

afloat_pq_connection *afloat_pq_connect(const char *settings);
void afloat_pq_finish(afloat_pq_connection *);
int afloat_pq_is_connected(const afloat_pq_connection *);
const char *afloat_pq_error(const afloat_pq_connection *);

afloat_pq_result *afloat_pq_exec(afloat_pq_connection *, const char *statement);
// The same two calls with a limit in milliseconds. The keywords and values end with nil. A late statement has no result.
afloat_pq_connection *afloat_pq_connect_within(const char *const *keywords, const char *const *values, int milliseconds);
afloat_pq_result *afloat_pq_exec_within(afloat_pq_connection *, const char *statement, int milliseconds);
void afloat_pq_clear(afloat_pq_result *);
int afloat_pq_is_good(const afloat_pq_result *);
const char *afloat_pq_result_error(const afloat_pq_result *);
// Nil without an error of the server.
const char *afloat_pq_sql_state(const afloat_pq_result *);
int afloat_pq_rows(const afloat_pq_result *);
int afloat_pq_columns(const afloat_pq_result *);
// Nil for SQL's null.
const char *afloat_pq_value(const afloat_pq_result *, int row, int column);

// Always as SCRAM. The caller frees it with free().
char *afloat_pq_encrypt(afloat_pq_connection *, const char *password, const char *user);
