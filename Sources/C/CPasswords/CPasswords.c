// libcrypt knows the hashes of crypt(3). Apache's own two, htpasswd's default among them, need APR's library.
#include "CPasswords.h"

#include <crypt.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <string.h>

// From apr_md5.h, whose package would install the headers of LDAP and several databases.
int apr_password_validate(const char *password, const char *hash);

static bool begins(const char *text, const char *prefix) { return strncmp(text, prefix, strlen(prefix)) == 0; }

static bool equal(const char *left, const char *right) {
  return strlen(left) == strlen(right) && CRYPTO_memcmp(left, right, strlen(left)) == 0;
}

bool afloat_password_matches(const char *password, const char *hash) {
  if (begins(hash, "{PLAIN}")) return equal(password, hash + strlen("{PLAIN}"));
  if (begins(hash, "$apr1$") || begins(hash, "{SHA}")) return apr_password_validate(password, hash) == 0;
  struct crypt_data data = {0};
  const char *result = crypt_rn(password, hash, &data, sizeof data);
  return result && equal(result, hash);
}

int afloat_decode_base64(const uint8_t *text, int count, uint8_t *output) {
  if (count < 4 || count % 4 != 0) return -1;
  int written = EVP_DecodeBlock(output, text, count);
  return written == count / 4 * 3 ? written - (text[count - 1] == '=') - (text[count - 2] == '=') : -1;
}
