// One interface to the streaming encoders of libzstd, libbrotli and ISA-L.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct afloat_encoder afloat_encoder;

// `coding` is 0 for zstd, 1 for br and 2 for gzip. Returns NULL without memory.
afloat_encoder *afloat_encoder_new(int coding);
void afloat_encoder_free(afloat_encoder *encoder);

// Begins a stream, and forgets any earlier one.
bool afloat_encoder_begin(afloat_encoder *encoder);

// Takes all input, and writes enough for a decoder to restore all of it. Returns the bytes written, or -1.
ptrdiff_t afloat_encode(afloat_encoder *encoder, const uint8_t *input, size_t count, bool is_last, uint8_t *output, size_t room);
