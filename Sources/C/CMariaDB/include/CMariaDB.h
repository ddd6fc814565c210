// One login to MySQL or MariaDB by MariaDB's client library, which is loaded when it is first asked for.
#pragma once

#include <stdbool.h>

typedef struct afloat_mariadb afloat_mariadb;

// Nil once the library is there, else why it cannot be had.
const char *afloat_mariadb_load(void);

// All calls on the session together take at most `milliseconds`. Nil if memory is short.
afloat_mariadb *afloat_mariadb_open(int milliseconds);
bool afloat_mariadb_connect(afloat_mariadb *, const char *address, unsigned port, const char *user, const char *password);
// Runs a statement whose rows have two columns. `afloat_mariadb_row` then returns each row, and nil at the end.
bool afloat_mariadb_ask(afloat_mariadb *, const char *statement);
char **afloat_mariadb_row(afloat_mariadb *);
// Nil if the last call has succeeded. A call that ran out of time has an error too.
const char *afloat_mariadb_error(afloat_mariadb *);
void afloat_mariadb_close(afloat_mariadb *);
