// Datagrams that are received and answered in batches, with one system call each way.
#pragma once
#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define AFLOAT_REPLY_COUNT 64
// Longer datagrams are cut.
#define AFLOAT_REPLY_BYTES 1536

struct afloat_replies;
// NULL without memory.
struct afloat_replies *afloat_replies_create(void);
void afloat_replies_destroy(struct afloat_replies *batch);
// Receives without blocking, and returns the count; 0 also after an error.
int afloat_replies_receive(struct afloat_replies *batch, int socket);
// The bytes of one received datagram, with their count and their source.
const uint8_t *afloat_replies_request(const struct afloat_replies *batch, int index, size_t *count,
                                      struct sockaddr_in6 *source);
// Room for the reply to that datagram.
uint8_t *afloat_replies_room(struct afloat_replies *batch, int index);
// Queues the reply, at most once per datagram.
void afloat_replies_add(struct afloat_replies *batch, int index, size_t count);
// Sends the queued replies. Those that the kernel refuses are lost.
void afloat_replies_send(struct afloat_replies *batch, int socket);
