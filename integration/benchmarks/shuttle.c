// The least that passing bytes costs: reads from one socket, writes to the other, looks at nothing.
//
//   shuttle PORT SERVER-PORT...    on the loopback, one thread; each client gets a connection of its own, servers in turn
//
// A measuring stick for bench_http.py, no proxy: it blocks on slow readers and trusts everybody. Whoever also reads heads,
// chooses servers, writes fields and keeps time has to do that in what is left between this and the other proxies.

#include "loopback.h"

enum { BUFFER = 1 << 18 };
static int other[LARGEST_DESCRIPTOR];
static char buffer[BUFFER];

int main(int count, char **words) {
  if (count < 3) return fprintf(stderr, "shuttle PORT SERVER-PORT...\n"), 2;
  int poller = epoll_create1(0), listener = listen_on(poller, words[1]), turn = 0;
  for (;;) {
    struct epoll_event events[BATCH];
    int ready = epoll_wait(poller, events, BATCH, -1);
    for (int place = 0; place < ready; place++) {
      int from = events[place].data.fd, to = other[from];
      if (from == listener) {
        int client;
        while ((client = accept(listener, NULL, NULL)) >= 0) {
          int server = connect_to(poller, words[2 + turn++ % (count - 2)]);
          other[client] = server;
          other[server] = client;
          watch(poller, client);
        }
        continue;
      }
      if (!to) continue;  // closed earlier in this batch
      ssize_t got;
      // A read that is not filled has taken all there was.
      do {
        got = recv(from, buffer, BUFFER, MSG_DONTWAIT);
        if (got > 0 && send(to, buffer, got, MSG_NOSIGNAL) != got) got = 0;
      } while (got == BUFFER);
      if (got == 0 || events[place].events & HANGUP) {
        other[from] = other[to] = 0;
        close(from);
        close(to);
      }
    }
  }
}
