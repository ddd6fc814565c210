// Sockets on the loopback for the C programs of the benchmarks. Any failure ends the program.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { LARGEST_DESCRIPTOR = 1 << 16, BATCH = 256, HANGUP = EPOLLERR | EPOLLHUP | EPOLLRDHUP };

static inline void require(int holds, const char *operation) {
  if (holds) return;
  perror(operation);
  exit(1);
}

static inline struct sockaddr_in loopback(const char *port) {
  return (struct sockaddr_in){
    .sin_family = AF_INET, .sin_port = htons(atoi(port)), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static inline void watch(int poller, int descriptor) {
  int yes = 1;
  setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  struct epoll_event event = {.events = EPOLLIN | EPOLLRDHUP | EPOLLET, .data.fd = descriptor};
  require(descriptor < LARGEST_DESCRIPTOR && !epoll_ctl(poller, EPOLL_CTL_ADD, descriptor, &event), "epoll_ctl");
}

static inline int listen_at(int poller, struct sockaddr_in own) {
  int yes = 1, listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  require(!bind(listener, (struct sockaddr *)&own, sizeof own) && !listen(listener, 4096), "listen");
  watch(poller, listener);
  return listener;
}

static inline int listen_on(int poller, const char *port) { return listen_at(poller, loopback(port)); }

static inline int connect_to(int poller, const char *port) {
  struct sockaddr_in address = loopback(port);
  int server = socket(AF_INET, SOCK_STREAM, 0);
  require(server >= 0 && !connect(server, (struct sockaddr *)&address, sizeof address), "connect");
  watch(poller, server);
  return server;
}
