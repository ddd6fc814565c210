// Loads a system library at its first use. So a program starts without it, and only the features that need it need its package.
#pragma once

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>

typedef struct {
  void *place;
  const char *name;
} lazy_call;

// Stores the address of each call at its place, up to the entry without a name, and then runs `prepare` once.
// Returns the error, or 0. A failure is not remembered, because the package may be installed while the program runs.
// The state is static, so a source file can load only one library.
static const char *lazy_load(const char *file, const lazy_call *calls, void (*prepare)(void)) {
  // Without the lock, a thread on arm64 could see `is_loaded` before the addresses.
  static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
  static bool is_loaded;
  static _Thread_local char error[256];
  pthread_mutex_lock(&lock);
  if (!is_loaded) {
    void *library = dlopen(file, RTLD_NOW | RTLD_LOCAL);
    while (library && calls->name && (*(void **)calls->place = dlsym(library, calls->name))) calls++;
    is_loaded = library && !calls->name;
    if (!is_loaded) snprintf(error, sizeof error, "%s", dlerror());
    if (!is_loaded && library) dlclose(library);
    if (is_loaded && prepare) prepare();
  }
  const char *result = is_loaded ? 0 : error;
  pthread_mutex_unlock(&lock);
  return result;
}
