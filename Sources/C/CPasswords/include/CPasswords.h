// The library calls behind HTTP basic authentication.
#pragma once
#include <stdbool.h>
#include <stdint.h>

// `hash` is the second field of an htpasswd line. The call may take seconds.
bool afloat_password_matches(const char *password, const char *hash);

// `output` has room for `count` bytes. Returns the bytes written, or -1 for text that is not padded Base64.
int afloat_decode_base64(const uint8_t *text, int count, uint8_t *output);
