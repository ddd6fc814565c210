// Fast levels and small windows: a balancer compresses each response anew, and keeps many streams open.
#include "CCodecs.h"

#include <brotli/encode.h>
#include <isa-l/igzip_lib.h>
#include <stdlib.h>
#include <zstd.h>

enum { CODING_ZSTD, CODING_BROTLI, CODING_GZIP };
enum { WINDOW_BITS = 16 };

struct gzip {
  struct isal_zstream stream;
  _Alignas(16) uint8_t tables[ISAL_DEF_LVL1_SMALL];
};

struct afloat_encoder {
  int coding;
  ZSTD_CCtx *zstd;
  BrotliEncoderState *brotli;
  struct gzip *gzip;
};

afloat_encoder *afloat_encoder_new(int coding) {
  afloat_encoder *encoder = calloc(1, sizeof *encoder);
  if (encoder) encoder->coding = coding;
  return encoder;
}

void afloat_encoder_free(afloat_encoder *encoder) {
  ZSTD_freeCCtx(encoder->zstd);
  BrotliEncoderDestroyInstance(encoder->brotli);
  free(encoder->gzip);
  free(encoder);
}

static bool begin_zstd(afloat_encoder *encoder) {
  if (encoder->zstd) return !ZSTD_isError(ZSTD_CCtx_reset(encoder->zstd, ZSTD_reset_session_only));
  if (!(encoder->zstd = ZSTD_createCCtx())) return false;
  ZSTD_CCtx_setParameter(encoder->zstd, ZSTD_c_compressionLevel, 2);
  ZSTD_CCtx_setParameter(encoder->zstd, ZSTD_c_windowLog, WINDOW_BITS);
  ZSTD_CCtx_setParameter(encoder->zstd, ZSTD_c_hashLog, 14);
  return true;
}

static bool begin_brotli(afloat_encoder *encoder) {
  // libbrotli cannot reset an encoder.
  BrotliEncoderDestroyInstance(encoder->brotli);
  if (!(encoder->brotli = BrotliEncoderCreateInstance(NULL, NULL, NULL))) return false;
  BrotliEncoderSetParameter(encoder->brotli, BROTLI_PARAM_QUALITY, 3);
  BrotliEncoderSetParameter(encoder->brotli, BROTLI_PARAM_LGWIN, WINDOW_BITS);
  return true;
}

static bool begin_gzip(afloat_encoder *encoder) {
  if (!encoder->gzip && !(encoder->gzip = malloc(sizeof *encoder->gzip))) return false;
  struct isal_zstream *stream = &encoder->gzip->stream;
  isal_deflate_init(stream);
  stream->gzip_flag = IGZIP_GZIP;
  stream->level = 1;
  stream->level_buf = encoder->gzip->tables;
  stream->level_buf_size = sizeof encoder->gzip->tables;
  return true;
}

bool afloat_encoder_begin(afloat_encoder *encoder) {
  return encoder->coding == CODING_ZSTD ? begin_zstd(encoder)
         : encoder->coding == CODING_BROTLI ? begin_brotli(encoder) : begin_gzip(encoder);
}

static ptrdiff_t encode_zstd(ZSTD_CCtx *state, const uint8_t *input, size_t count, bool is_last, uint8_t *output, size_t room) {
  ZSTD_inBuffer from = {input, count, 0};
  ZSTD_outBuffer to = {output, room, 0};
  size_t left = ZSTD_compressStream2(state, &to, &from, is_last ? ZSTD_e_end : ZSTD_e_flush);
  return left == 0 && from.pos == count ? (ptrdiff_t)to.pos : -1;
}

static ptrdiff_t encode_brotli(BrotliEncoderState *state, const uint8_t *input, size_t count, bool is_last, uint8_t *output,
                               size_t room) {
  uint8_t *next = output;
  BrotliEncoderOperation operation = is_last ? BROTLI_OPERATION_FINISH : BROTLI_OPERATION_FLUSH;
  if (!BrotliEncoderCompressStream(state, operation, &count, &input, &room, &next, NULL)) return -1;
  return count == 0 && room > 0 && !BrotliEncoderHasMoreOutput(state) ? next - output : -1;
}

static ptrdiff_t encode_gzip(struct isal_zstream *stream, const uint8_t *input, size_t count, bool is_last, uint8_t *output,
                             size_t room) {
  stream->next_in = (uint8_t *)input;
  stream->avail_in = (uint32_t)count;
  stream->next_out = output;
  stream->avail_out = (uint32_t)room;
  stream->end_of_stream = is_last;
  stream->flush = is_last ? NO_FLUSH : SYNC_FLUSH;
  if (isal_deflate(stream) != COMP_OK || stream->avail_in > 0 || stream->avail_out == 0) return -1;
  return !is_last || stream->internal_state.state == ZSTATE_END ? stream->next_out - output : -1;
}

ptrdiff_t afloat_encode(afloat_encoder *encoder, const uint8_t *input, size_t count, bool is_last, uint8_t *output, size_t room) {
  if (count == 0) input = output;
  switch (encoder->coding) {
  case CODING_ZSTD: return encode_zstd(encoder->zstd, input, count, is_last, output, room);
  case CODING_BROTLI: return encode_brotli(encoder->brotli, input, count, is_last, output, room);
  default: return encode_gzip(&encoder->gzip->stream, input, count, is_last, output, room);
  }
}
