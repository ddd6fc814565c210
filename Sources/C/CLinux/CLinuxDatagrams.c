// Bodies of CLinuxDatagrams.h.
#define _GNU_SOURCE
#include "CLinuxDatagrams.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>

struct afloat_replies {
  struct mmsghdr in[AFLOAT_REPLY_COUNT], out[AFLOAT_REPLY_COUNT];
  struct iovec in_vectors[AFLOAT_REPLY_COUNT], out_vectors[AFLOAT_REPLY_COUNT];
  struct sockaddr_in6 sources[AFLOAT_REPLY_COUNT];
  int received, queued;
  uint8_t requests[AFLOAT_REPLY_COUNT][AFLOAT_REPLY_BYTES], replies[AFLOAT_REPLY_COUNT][AFLOAT_REPLY_BYTES];
};

struct afloat_replies *afloat_replies_create(void) {
  struct afloat_replies *batch = calloc(1, sizeof *batch);
  if (!batch) return NULL;
  for (int i = 0; i < AFLOAT_REPLY_COUNT; i++) {
    batch->in_vectors[i] = (struct iovec){.iov_base = batch->requests[i], .iov_len = AFLOAT_REPLY_BYTES};
    batch->in[i].msg_hdr = (struct msghdr){.msg_name = &batch->sources[i], .msg_iov = &batch->in_vectors[i], .msg_iovlen = 1};
  }
  batch->received = AFLOAT_REPLY_COUNT;
  return batch;
}

void afloat_replies_destroy(struct afloat_replies *batch) { free(batch); }

int afloat_replies_receive(struct afloat_replies *batch, int socket) {
  // The kernel has overwritten the lengths of the last batch.
  for (int i = 0; i < batch->received; i++) batch->in[i].msg_hdr.msg_namelen = sizeof batch->sources[i];
  int count = recvmmsg(socket, batch->in, AFLOAT_REPLY_COUNT, MSG_DONTWAIT, NULL);
  batch->queued = 0;
  return batch->received = count < 0 ? 0 : count;
}

const uint8_t *afloat_replies_request(const struct afloat_replies *batch, int index, size_t *count,
                                      struct sockaddr_in6 *source) {
  *count = batch->in[index].msg_len;
  *source = batch->sources[index];
  return batch->requests[index];
}

uint8_t *afloat_replies_room(struct afloat_replies *batch, int index) { return batch->replies[index]; }

void afloat_replies_add(struct afloat_replies *batch, int index, size_t count) {
  if (batch->queued == AFLOAT_REPLY_COUNT) return;
  int place = batch->queued++;
  batch->out_vectors[place] = (struct iovec){.iov_base = batch->replies[index], .iov_len = count};
  batch->out[place].msg_hdr = (struct msghdr){.msg_name = &batch->sources[index],
                                              .msg_namelen = batch->in[index].msg_hdr.msg_namelen,
                                              .msg_iov = &batch->out_vectors[place],
                                              .msg_iovlen = 1};
}

void afloat_replies_send(struct afloat_replies *batch, int socket) {
  // One source without a route must not cost the others their replies.
  for (int done = 0; done < batch->queued;) {
    int count = sendmmsg(socket, batch->out + done, batch->queued - done, MSG_DONTWAIT);
    done += count > 0 ? count : 1;
  }
  batch->queued = 0;
}
