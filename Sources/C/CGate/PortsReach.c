// Finds cgroups beyond the reach of the gate of services' ports. In a cgroup namespace, the root that this process sees is only one
// branch of the host's tree. That suffices in a system container, whose sockets all lie below it, but not beside the host's programs.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "Loaded.h"

// A deeper group counts as covered.
enum { depth_limit = 32 };

// A group's id is the inode number of its directory. A directory that cannot be read may hold the group.
static int has_group(int parent, const char *name, uint64_t id, int depth) {
  if (depth == depth_limit) return 1;
  int descriptor = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (descriptor < 0) return errno != ENOENT;
  DIR *directory = fdopendir(descriptor);
  if (!directory) {
    close(descriptor);
    return 1;
  }
  struct stat status;
  int found = !fstat(descriptor, &status) && status.st_ino == id;
  for (struct dirent *entry; !found && (entry = readdir(directory));) {
    if (entry->d_type != DT_DIR || !strcmp(entry->d_name, ".") || !strcmp(entry->d_name, "..")) continue;
    found = has_group(descriptor, entry->d_name, id, depth + 1);
  }
  closedir(directory);
  return found;
}

int afloat_gate_sees_branch(void) {
  int root = afloat_open_cgroup_root();
  if (root < 0) return 0;
  // Every group but the host's root has this file.
  int is_branch = !faccessat(root, "cgroup.type", F_OK, 0);
  close(root);
  return is_branch;
}

int afloat_gate_misses_group(uint64_t id) {
  int root = afloat_open_cgroup_root();
  if (root < 0) return 0;
  int is_missed = !has_group(root, ".", id, 0);
  close(root);
  return is_missed;
}
