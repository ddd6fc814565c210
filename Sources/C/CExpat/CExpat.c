#include "CExpat.h"
#include "../LazyLibrary.h"

// From expat.h; the signatures are part of the ABI of libexpat.so.1.
static struct {
  void *(*create)(const char *);
  void (*free)(void *);
  void (*set_context)(void *, void *);
  void (*on_element)(void *, void (*)(void *, const char *, const char **), void (*)(void *, const char *));
  void (*on_text)(void *, void (*)(void *, const char *, int));
  void (*on_doctype)(void *, void (*)(void *, const char *, const char *, const char *, int));
  int (*stop)(void *, unsigned char);
  int (*parse)(void *, const char *, int, int);
} expat;

static const lazy_call calls[] = {
  {&expat.create, "XML_ParserCreate"}, {&expat.free, "XML_ParserFree"}, {&expat.set_context, "XML_SetUserData"},
  {&expat.on_element, "XML_SetElementHandler"}, {&expat.on_text, "XML_SetCharacterDataHandler"},
  {&expat.on_doctype, "XML_SetStartDoctypeDeclHandler"}, {&expat.stop, "XML_StopParser"}, {&expat.parse, "XML_Parse"},
  {0},
};

// A stopped parser may still call a handler.
struct run { void *parser; afloat_xml_reader reader; int is_stopped; };

static void stop(struct run *run) {
  run->is_stopped = 1;
  expat.stop(run->parser, 0);
}

static void opened(void *data, const char *name, const char **attributes) {
  struct run *run = data;
  if (!run->is_stopped && run->reader.open(run->reader.context, name)) stop(run);
}

static void closed(void *data, const char *name) {
  struct run *run = data;
  if (!run->is_stopped && run->reader.close(run->reader.context)) stop(run);
}

static void text(void *data, const char *bytes, int count) {
  struct run *run = data;
  if (!run->is_stopped && run->reader.text(run->reader.context, bytes, count)) stop(run);
}

// Without a DOCTYPE there are no entities to expand.
static void doctype(void *data, const char *name, const char *system, const char *public, int has_subset) { stop(data); }

int afloat_xml_read(const void *bytes, int count, afloat_xml_reader reader) {
  if (lazy_load("libexpat.so.1", calls, 0)) return -1;
  struct run run = {expat.create(0), reader, 0};
  if (!run.parser) return 1;
  expat.set_context(run.parser, &run);
  expat.on_element(run.parser, opened, closed);
  expat.on_text(run.parser, text);
  expat.on_doctype(run.parser, doctype);
  int status = expat.parse(run.parser, bytes, count, 1);
  expat.free(run.parser);
  return status != 1 || run.is_stopped;
}
