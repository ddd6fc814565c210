// Replacements for the functions that would tie the programs to a glibc later than 2.34, which RHEL 9 has.
// The linker prefers these to the library's. They are hidden, so shared libraries still get glibc's.

#include <math.h>
#include <sys/syscall.h>
#include <unistd.h>

#define HIDDEN __attribute__((visibility("hidden")))

// glibc 2.36 added these wrappers.
HIDDEN int fsopen(const char *name, unsigned flags) { return (int)syscall(SYS_fsopen, name, flags); }

HIDDEN int fsconfig(int context, unsigned command, const char *key, const void *value, int auxiliary) {
  return (int)syscall(SYS_fsconfig, context, command, key, value, auxiliary);
}

HIDDEN int fsmount(int context, unsigned flags, unsigned attributes) {
  return (int)syscall(SYS_fsmount, context, flags, attributes);
}

// glibc 2.35 gave these a new symbol version, but not hypotl. Only Swift's runtime refers to them.
HIDDEN double hypot(double x, double y) { return (double)hypotl(x, y); }

HIDDEN float hypotf(float x, float y) { return (float)hypotl(x, y); }
