/* A web application that is light enough to run 200 times. It answers each request without a body with a 200, on all addresses.
 *
 *   application NAME PORT
 *
 * Answers carry X-Backend: NAME. SIGHUP restarts it: all connections break, and the port stays closed for 200 ms. It does not come
 * back if the working directory holds a file "broken". Each restart adds a line to the file "restarts": the time of day in seconds,
 * and the seconds since the last request that was no health check. */
#define _GNU_SOURCE
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

/* A connection with a higher descriptor is closed at once. */
enum { DESCRIPTORS = 16384, EVENTS = 64 };

/* The number of bytes of a head's end that each connection has sent. */
static unsigned char matched[DESCRIPTORS];
static char answer[256];
static double last_request;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_REALTIME, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void watch(int poller, int descriptor) {
  epoll_ctl(poller, EPOLL_CTL_ADD, descriptor, &(struct epoll_event){.events = EPOLLIN, .data.fd = descriptor});
}

static void serve(int connection) {
  char bytes[4096];
  ssize_t count = read(connection, bytes, sizeof bytes);
  for (ssize_t i = 0; i < count; i++) {
    matched[connection] = bytes[i] == "\r\n\r\n"[matched[connection]] ? matched[connection] + 1 : 0;
    if (matched[connection] < 4) continue;
    matched[connection] = 0;
    if (!memmem(bytes, count, "/healthz", 8)) last_request = now();
    send(connection, answer, strlen(answer), MSG_NOSIGNAL);
  }
  if (count <= 0) close(connection);
}

static void restart(char **arguments) {
  closefrom(3);
  FILE *file = fopen("restarts", "a");
  if (!file) exit(1);
  fprintf(file, "%.3f %.3f\n", now(), now() - last_request);
  fclose(file);
  usleep(200000);
  if (access("broken", F_OK) != 0) execv(arguments[0], arguments);
  exit(1);
}

int main(int count, char **arguments) {
  if (count != 3) return fputs("usage: application NAME PORT\n", stderr), 2;
  snprintf(answer, sizeof answer, "HTTP/1.1 200 OK\r\nX-Backend: %s\r\nContent-Length: %zu\r\n\r\n%s\n", arguments[1],
           strlen(arguments[1]) + 1, arguments[1]);
  sigset_t hangup;
  sigemptyset(&hangup);
  sigaddset(&hangup, SIGHUP);
  sigprocmask(SIG_BLOCK, &hangup, NULL);
  int signals = signalfd(-1, &hangup, 0), poller = epoll_create1(0), listener = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK, 0);
  struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_port = htons(atoi(arguments[2]))};
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
  if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 4096)) return perror("listen"), 1;
  watch(poller, signals);
  watch(poller, listener);
  for (;;) {
    struct epoll_event events[EVENTS];
    for (int i = 0, ready = epoll_wait(poller, events, EVENTS, -1); i < ready; i++) {
      struct signalfd_siginfo taken;
      if (events[i].data.fd == signals) {
        if (read(signals, &taken, sizeof taken) > 0) restart(arguments);
      } else if (events[i].data.fd != listener) {
        serve(events[i].data.fd);
      } else {
        for (int connection; (connection = accept4(listener, NULL, NULL, SOCK_NONBLOCK)) >= 0;) {
          if (connection >= DESCRIPTORS) close(connection);
          else matched[connection] = 0, watch(poller, connection);
        }
      }
    }
  }
}
