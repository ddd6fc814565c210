#include "CCurl.h"

#include <dlfcn.h>
#include <linux/memfd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// From curl.h; the numbers are part of the library's ABI.
enum {
  option_timeout = 13, option_no_signal = 99, option_protocols = 181, option_write_data = 10001, option_url = 10002,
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
  struct area head, body;
};

static const char *load(void) {
  if (curl.date) return 0;
  void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
  if (!library) return dlerror();
  struct {
    void **place;
    const char *name;
  } calls[] = {
      {(void **)&curl.init, "curl_easy_init"},      {(void **)&curl.cleanup, "curl_easy_cleanup"},
      {(void **)&curl.reset, "curl_easy_reset"},    {(void **)&curl.set, "curl_easy_setopt"},
      {(void **)&curl.get, "curl_easy_getinfo"},    {(void **)&curl.perform, "curl_easy_perform"},
      {(void **)&curl.words, "curl_easy_strerror"}, {(void **)&curl.date, "curl_getdate"},
  };
  for (unsigned index = 0; index < sizeof calls / sizeof *calls; index++)
    if (!(*calls[index].place = dlsym(library, calls[index].name))) return dlerror();
  return 0;
}

afloat_curl *afloat_curl_open(const char **error) {
  if ((*error = load())) return 0;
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

#define SET(option, value) answer.code = answer.code ? answer.code : curl.set(handle->easy, option, value)

afloat_curl_answer afloat_curl_perform(afloat_curl *handle, afloat_curl_request request) {
  struct list type = {"Content-Type: application/jose+json", 0}, target = {request.connect_to, 0};
  afloat_curl_answer answer = {.head = handle->head.bytes, .body = handle->body.bytes};
  handle->head.count = handle->body.count = 0;
  handle->error[0] = 0;
  SET(option_url, request.url);
  SET(option_protocols, (long)(strcmp(request.scheme, "http") == 0 ? protocol_http : protocol_https));
  SET(option_user_agent, request.user_agent);
  SET(option_timeout, request.timeout_seconds);
  SET(option_no_signal, 1L);
  SET(option_error_buffer, handle->error);
  SET(option_header_function, collect);
  SET(option_header_data, &handle->head);
  SET(option_write_function, collect);
  SET(option_write_data, &handle->body);
  if (*request.body) {
    SET(option_post_fields, request.body);
    SET(option_fields, &type);
  }
  if (!answer.code && *request.authorities) answer.code = trust_only(handle, request.authorities);
  if (*request.connect_to) {
    SET(option_connect_to, &target);
    SET(option_proxy, "");
  }
  if (!answer.code) answer.code = curl.perform(handle->easy);
  curl.get(handle->easy, info_status, &answer.status);
  curl.get(handle->easy, info_system_error, &answer.system_error);
  answer.error = handle->error[0] ? handle->error : curl.words(answer.code);
  answer.head_count = handle->head.count;
  answer.body_count = handle->body.count;
  // The options point into this frame. The connection stays open.
  curl.reset(handle->easy);
  return answer;
}

int64_t afloat_curl_date(const char *text) { return curl.date(text, 0); }

static size_t supply(char *room, size_t size, size_t count, void *source) {
  const char **rest = source;
  size_t length = strnlen(*rest, size * count);
  memcpy(room, *rest, length);
  *rest += length;
  return length;
}

struct hold { unsigned seconds; pid_t parent; };

// An orphan sends nothing, since no agent would record the delivery.
static int connected(void *data, char *far, char *near, int far_port, int near_port) {
  struct hold *hold = data;
  sleep(hold->seconds);
  return getppid() != hold->parent || write(STDOUT_FILENO, "\n", 1) != 1;
}

afloat_curl_answer afloat_curl_send(afloat_curl *handle, afloat_curl_letter letter) {
  struct list no_expect = {"Expect:", 0}, fields = {"Content-Type: application/json", &no_expect}, to = {letter.to, 0};
  afloat_curl_answer answer = {.head = handle->head.bytes};
  handle->head.count = handle->body.count = handle->error[0] = 0;
  SET(option_url, letter.url);
  SET(option_timeout, letter.timeout_seconds + letter.pause_seconds);
  // libcurl before 7.80 lacks these options, and sends without the pause.
  struct hold hold = {letter.pause_seconds, getppid()};
  curl.set(handle->easy, option_connected_data, &hold);
  curl.set(handle->easy, option_connected_function, connected);
  SET(option_no_signal, 1L);
  SET(option_error_buffer, handle->error);
  SET(option_write_function, collect);
  SET(option_write_data, &handle->body);
  if (*letter.to) {
    SET(option_protocols, (long)(protocol_smtp | protocol_smtps));
    SET(option_header_function, collect);
    SET(option_header_data, &handle->head);
    SET(option_mail_from, letter.from);
    SET(option_mail_to, &to);
    SET(option_upload, 1L);
    SET(option_read_function, supply);
    SET(option_read_data, &letter.body);
    if (letter.needs_tls) SET(option_use_tls, (long)tls_required);
  } else {
    SET(option_protocols, (long)(protocol_http | protocol_https));
    SET(option_user_agent, letter.user_agent);
    SET(option_post_fields, letter.body);
    SET(option_fields, &fields);
  }
  if (*letter.user) {
    SET(option_user, letter.user);
    SET(option_password, letter.password);
  }
  if (!answer.code && *letter.authorities) answer.code = trust_only(handle, letter.authorities);
  if (!answer.code) answer.code = curl.perform(handle->easy);
  curl.get(handle->easy, info_status, &answer.status);
  answer.error = handle->error[0] ? handle->error : curl.words(answer.code);
  answer.head_count = handle->head.count;
  curl.reset(handle->easy);
  return answer;
}

afloat_curl_answer afloat_curl_ask(afloat_curl *handle, afloat_curl_call call) {
  struct list fields[call.field_count + 1];
  for (size_t index = 0; index < call.field_count; index++)
    fields[index] = (struct list){call.fields[index], index + 1 < call.field_count ? &fields[index + 1] : 0};
  afloat_curl_answer answer = {.head = handle->head.bytes};
  handle->head.count = handle->error[0] = 0;
  SET(option_url, call.url);
  SET(option_protocols, (long)(strncmp(call.url, "http://", 7) == 0 ? protocol_http : protocol_https));
  SET(option_version, (long)version_1_1);
  SET(option_user_agent, call.user_agent);
  SET(option_timeout_ms, call.timeout_milliseconds);
  SET(option_no_signal, 1L);
  SET(option_error_buffer, handle->error);
  SET(option_header_function, collect);
  SET(option_header_data, &handle->head);
  SET(option_write_function, call.receive);
  SET(option_write_data, call.context);
  SET(option_method, call.method);
  if (*call.body || *call.method == 'P') SET(option_post_fields, call.body);
  if (call.field_count) SET(option_fields, fields);
  if (call.avoids_proxy) SET(option_proxy, "");
  if (*call.signature) {
    SET(option_signature, call.signature);
    SET(option_user, call.user);
    SET(option_password, call.password);
  }
  if (!answer.code && *call.authorities) answer.code = trust_only(handle, call.authorities);
  // libcurl before 7.80 lacks these options, so the caller is asked before connecting.
  curl.set(handle->easy, option_connected_data, call.context);
  if (curl.set(handle->easy, option_connected_function, call.connected) && call.connected(call.context, 0, 0, 0, 0))
    answer.code = cancelled;
  if (!answer.code) answer.code = curl.perform(handle->easy);
  curl.get(handle->easy, info_status, &answer.status);
  answer.error = handle->error[0] ? handle->error : curl.words(answer.code);
  answer.head_count = handle->head.count;
  curl.reset(handle->easy);
  return answer;
}
