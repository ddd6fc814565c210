#include "CCurl.h"
#include "../LazyLibrary.h"

#include <linux/memfd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// From curl.h; the numbers are part of the library's ABI.
enum {
  option_no_signal = 99, option_protocols = 181, option_write_data = 10001, option_url = 10002,
  option_proxy = 10004, option_error_buffer = 10010, option_post_fields = 10015, option_user_agent = 10018,
  option_fields = 10023, option_header_data = 10029, option_ca_path = 10097, option_connect_to = 10243,
  option_write_function = 20011, option_header_function = 20079, option_ca_blob = 40309,
  info_status = 0x200002, info_system_error = 0x200019, protocol_http = 1, protocol_https = 2,
  option_upload = 46, option_use_tls = 119, option_read_data = 10009, option_user = 10173, option_password = 10174,
  option_mail_from = 10186, option_mail_to = 10187, option_read_function = 20012,
  option_connected_data = 10313, option_connected_function = 20312,
  protocol_smtp = 1 << 16, protocol_smtps = 1 << 17, tls_required = 3,
  option_version = 84, option_timeout_ms = 155, option_method = 10036, option_signature = 10305, version_1_1 = 2, cancelled = 42,
  option_fresh_connection = 74, option_session_cache = 150, option_ca_file = 10065, unknown_option = 48, bad_ca_file = 77,
  option_login_options = 10224, login_denied = 67,
};
struct blob { const void *data; size_t count; unsigned copies; };
struct list { const char *text; struct list *next; };

static struct {
  void *(*init)(void);
  void (*cleanup)(void *);
  void (*reset)(void *);
  int (*set)(void *, int, ...);
  int (*get)(void *, int, ...);
  int (*perform)(void *);
  const char *(*words)(int);
  time_t (*date)(const char *, const time_t *);
} curl;

struct area {
  size_t count;
  uint8_t bytes[64 * 1024];
};

struct afloat_curl {
  void *easy;
  int ca_file;
  char error[256];
  struct area head;
};

static const lazy_call calls[] = {
  {&curl.init, "curl_easy_init"}, {&curl.cleanup, "curl_easy_cleanup"}, {&curl.reset, "curl_easy_reset"},
  {&curl.set, "curl_easy_setopt"}, {&curl.get, "curl_easy_getinfo"}, {&curl.perform, "curl_easy_perform"},
  {&curl.words, "curl_easy_strerror"}, {&curl.date, "curl_getdate"}, {0},
};

afloat_curl *afloat_curl_open(const char **error) {
  *error = lazy_load("libcurl.so.4", calls, 0);
  if (*error) return 0;
  afloat_curl *handle = calloc(1, sizeof *handle);
  if (handle) handle->ca_file = -1;
  if (handle && (handle->easy = curl.init())) return handle;
  free(handle);
  *error = "out of memory";
  return 0;
}

void afloat_curl_close(afloat_curl *handle) {
  curl.cleanup(handle->easy);
  if (handle->ca_file >= 0) close(handle->ca_file);
  free(handle);
}

// libcurl always passes a size of 1.
static size_t collect(char *bytes, size_t size, size_t count, void *target) {
  struct area *area = target;
  if (size != 1 || count > sizeof area->bytes - area->count) return 0;
  memcpy(area->bytes + area->count, bytes, count);
  area->count += count;
  return count;
}

// libcurl before 7.77, as in RHEL 9, reads authorities only from a file.
static int trust_by_file(afloat_curl *handle, struct blob authorities) {
  if (handle->ca_file >= 0) close(handle->ca_file);
  handle->ca_file = (int)syscall(SYS_memfd_create, "authorities", MFD_CLOEXEC);
  if (handle->ca_file < 0) return bad_ca_file;
  if (write(handle->ca_file, authorities.data, authorities.count) != (ssize_t)authorities.count) return bad_ca_file;
  char path[32];
  snprintf(path, sizeof path, "/proc/self/fd/%d", handle->ca_file);
  // libcurl matches connections and sessions by this path, which may have other authorities in the next transfer.
  int code = curl.set(handle->easy, option_fresh_connection, 1L);
  if (!code) code = curl.set(handle->easy, option_session_cache, 0L);
  return code ? code : curl.set(handle->easy, option_ca_file, path);
}

static int trust_only(afloat_curl *handle, const char *pem) {
  struct blob authorities = {pem, strlen(pem), 1};
  int code = curl.set(handle->easy, option_ca_blob, &authorities);
  if (code == unknown_option) code = trust_by_file(handle, authorities);
  return code ? code : curl.set(handle->easy, option_ca_path, (char *)0);
}

static size_t supply(char *room, size_t size, size_t count, void *source) {
  const char **rest = source;
  size_t length = strnlen(*rest, size * count);
  memcpy(room, *rest, length);
  *rest += length;
  return length;
}

int64_t afloat_curl_date(const char *text) { return curl.date(text, 0); }

int afloat_curl_reports_connection(afloat_curl *handle) { return !curl.set(handle->easy, option_connected_data, (void *)0); }

static void run(afloat_curl *handle, afloat_curl_answer *answer) {
  answer->code = curl.perform(handle->easy);
  curl.get(handle->easy, info_status, &answer->status);
  curl.get(handle->easy, info_system_error, &answer->system_error);
}

#define SET(option, value) answer.code = answer.code ? answer.code : curl.set(handle->easy, option, value)

afloat_curl_answer afloat_curl_perform(afloat_curl *handle, afloat_curl_request request) {
  struct list fields[request.field_count + 1], target = {request.connect_to, 0}, recipient = {request.mail_to, 0};
  for (size_t index = 0; index < request.field_count; index++)
    fields[index] = (struct list){request.fields[index], index + 1 < request.field_count ? &fields[index + 1] : 0};
  afloat_curl_answer answer = {.head = handle->head.bytes};
  handle->head.count = handle->error[0] = 0;
  SET(option_url, request.url);
  SET(option_timeout_ms, request.timeout_milliseconds);
  SET(option_no_signal, 1L);
  SET(option_error_buffer, handle->error);
  SET(option_header_function, collect);
  SET(option_header_data, &handle->head);
  SET(option_write_function, request.receive);
  SET(option_write_data, request.context);
  if (*request.mail_to) {
    SET(option_protocols, (long)(protocol_smtp | protocol_smtps));
    SET(option_mail_from, request.mail_from);
    SET(option_mail_to, &recipient);
    // libcurl tries only one of the offered mechanisms, and would prefer those that need a Kerberos ticket or a Windows domain.
    if (*request.user) SET(option_login_options, "AUTH=PLAIN;AUTH=LOGIN;AUTH=CRAM-MD5;AUTH=DIGEST-MD5");
    SET(option_upload, 1L);
    SET(option_read_function, supply);
    SET(option_read_data, &request.body);
    if (request.needs_tls) SET(option_use_tls, (long)tls_required);
  } else {
    int is_plain = !request.needs_tls && strncasecmp(request.url, "http://", 7) == 0;
    SET(option_protocols, (long)(is_plain ? protocol_http : protocol_https));
    SET(option_version, (long)version_1_1);
    SET(option_user_agent, request.user_agent);
    SET(option_method, request.method);
    if (*request.body || *request.method == 'P') SET(option_post_fields, request.body);
    if (request.field_count) SET(option_fields, fields);
  }
  if (request.avoids_proxy) SET(option_proxy, "");
  if (*request.connect_to) SET(option_connect_to, &target);
  if (*request.signature) SET(option_signature, request.signature);
  if (*request.user) {
    SET(option_user, request.user);
    SET(option_password, request.password);
  }
  if (!answer.code && *request.authorities) answer.code = trust_only(handle, request.authorities);
  if (afloat_curl_reports_connection(handle)) {
    SET(option_connected_data, request.context);
    SET(option_connected_function, request.connected);
  } else if (!answer.code && request.connected(request.context, 0, 0, 0, 0)) {
    answer.code = cancelled;
  }
  if (!answer.code) run(handle, &answer);
  // The server has refused nothing, so it offers none of those mechanisms. NTLM is the last one that takes a password.
  if (*request.mail_to && answer.code == login_denied && answer.status < 300) {
    answer.code = curl.set(handle->easy, option_login_options, "AUTH=NTLM");
    if (!answer.code) run(handle, &answer);
  }
  answer.error = handle->error[0] ? handle->error : curl.words(answer.code);
  answer.head_count = handle->head.count;
  // The options point into this frame. The connection stays open.
  curl.reset(handle->easy);
  return answer;
}
