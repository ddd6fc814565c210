// Finds the heads, bodies and ends of HTTP/1.1 messages in a stream of bytes. It trusts the sender, and knows no trailers.

enum { LARGEST_HEAD = 4096 };

typedef struct {
  enum { IN_HEAD, IN_BODY, IN_CHUNK_LINE, IN_CHUNK, IN_LAST_LINE, IN_TUNNEL } phase;
  long missing, filled;
  char text[LARGEST_HEAD];
} Reader;

typedef enum { FOUND_NOTHING, FOUND_HEAD, FOUND_BODY, FOUND_END } Found;

// Collects bytes in `text`, and returns whether they end with `mark`.
static inline int read_through(Reader *reader, const char **at, const char *end, const char *mark) {
  for (long size = strlen(mark); *at < end;) {
    expect(reader->filled < LARGEST_HEAD - 1, "a head is too long");
    char last = reader->text[reader->filled++] = *(*at)++;
    if (last != '\n' || reader->filled < size || memcmp(reader->text + reader->filled - size, mark, size)) continue;
    reader->text[reader->filled] = 0;
    reader->filled = 0;
    return 1;
  }
  return 0;
}

static inline void choose_framing(Reader *reader) {
  const char *length = strcasestr(reader->text, "\ncontent-length:");
  reader->missing = length ? atol(strchr(length, ':') + 1) : 0;
  if (strcasestr(reader->text, "\nupgrade: websocket")) reader->phase = IN_TUNNEL;
  else reader->phase = strcasestr(reader->text, "\ntransfer-encoding: chunked") ? IN_CHUNK_LINE : IN_BODY;
}

// Advances `at` past the next part. A head is then in `text`, and a piece of a body is the `count` bytes before `at`.
static inline Found read_part(Reader *reader, const char **at, const char *end, long *count) {
  for (;;) {
    switch (reader->phase) {
    case IN_HEAD:
      if (!read_through(reader, at, end, "\r\n\r\n")) return FOUND_NOTHING;
      choose_framing(reader);
      return FOUND_HEAD;
    case IN_CHUNK_LINE:
      if (!read_through(reader, at, end, "\n")) return FOUND_NOTHING;
      if (reader->text[0] == '\r') continue;  // the end of the chunk before
      reader->missing = strtol(reader->text, NULL, 16);
      reader->phase = reader->missing ? IN_CHUNK : IN_LAST_LINE;
      continue;
    case IN_LAST_LINE:
      if (!read_through(reader, at, end, "\n")) return FOUND_NOTHING;
      reader->phase = IN_BODY;
      continue;
    case IN_TUNNEL:
      reader->missing = end - *at;
      break;
    case IN_CHUNK:
      if (reader->missing) break;
      reader->phase = IN_CHUNK_LINE;
      continue;
    case IN_BODY:
      if (reader->missing) break;
      reader->phase = IN_HEAD;
      return FOUND_END;
    }
    *count = smaller(reader->missing, end - *at);
    reader->missing -= *count;
    *at += *count;
    return *count ? FOUND_BODY : FOUND_NOTHING;
  }
}
