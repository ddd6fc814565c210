#pragma once
// The low-level SHA-256 states are wanted: OpenSSL's HMAC allocates twice per tag, a saved state does not.
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/provider.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

// Macros that Swift cannot import.
static const uint64_t afloat_tls_options = SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION;
static const uint64_t afloat_tls_listener_options = SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA;
static const uint64_t afloat_tls_no_ticket = SSL_OP_NO_TICKET;
static const unsigned long afloat_name_rfc2253 = XN_FLAG_RFC2253;

static inline void afloat_tls_on_name(SSL_CTX *context, int (*callback)(SSL *, int *, void *)) {
  SSL_CTX_set_tlsext_servername_callback(context, callback);
}

static inline int afloat_hmac_sha256_init(EVP_MAC_CTX *context, const unsigned char *key, size_t count) {
  OSSL_PARAM digest[] = {OSSL_PARAM_utf8_string("digest", (char *)"SHA256", 6), OSSL_PARAM_END};
  return EVP_MAC_init(context, key, count, digest);
}
