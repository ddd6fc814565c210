// Bodies of the shims for files.
#define _GNU_SOURCE
#include "CLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

// Stands in for openat2, which systemd's RestrictSUIDSGID and some containers forbid. The kernel tells where the path has led,
// and only then is that same file opened for reading.
static int open_if_beneath(int folder, const char *path, int flags) {
  int found = openat(folder, path, O_PATH | O_CLOEXEC);
  if (found < 0) return -1;
  char link[32], above[PATH_MAX], place[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", folder);
  ssize_t above_count = readlink(link, above, sizeof above);
  snprintf(link, sizeof link, "/proc/self/fd/%d", found);
  ssize_t count = readlink(link, place, sizeof place);
  int is_beneath = above_count > 0 && count >= above_count && count < PATH_MAX && memcmp(above, place, above_count) == 0 &&
                   (above_count == 1 || count == above_count || place[above_count] == '/');
  int file = is_beneath ? open(link, flags) : -1;
  int code = is_beneath ? errno : EXDEV;
  close(found);
  errno = code;
  return file;
}

int afloat_open_beneath(const char *root, const char *path) {
  int folder = open(root, O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return -errno;
  struct open_how how = {
      .flags = O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC,
      .resolve = RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS,
  };
  int file;
  // EAGAIN: something was renamed meanwhile.
  for (int tries = 0; tries < 8; tries++) {
    file = (int)syscall(SYS_openat2, folder, path, &how, sizeof how);
    if (file >= 0 || (errno != EAGAIN && errno != EINTR)) break;
  }
  if (file < 0 && (errno == ENOSYS || errno == EPERM)) file = open_if_beneath(folder, path, (int)how.flags);
  int code = errno;
  close(folder);
  return file >= 0 ? file : -code;
}

int afloat_file_status(int file, struct afloat_file_state *state) {
  struct stat status;
  if (fstat(file, &status) != 0) return -errno;
  if (S_ISDIR(status.st_mode)) return 1;
  if (!S_ISREG(status.st_mode)) return -EINVAL;
  *state = (struct afloat_file_state){
      .device = status.st_dev, .inode = status.st_ino, .byte_count = status.st_size,
      .modified_second = status.st_mtim.tv_sec, .modified_nanosecond = status.st_mtim.tv_nsec,
      .changed_second = status.st_ctim.tv_sec, .changed_nanosecond = status.st_ctim.tv_nsec,
      .mode = status.st_mode, .user = status.st_uid, .group = status.st_gid,
  };
  return 0;
}

// A network file system asks its server, as it does when a file is opened.
static int status_of_name(const char *name, struct statx *status) {
  return statx(AT_FDCWD, name, AT_SYMLINK_NOFOLLOW | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, status);
}

int afloat_is_same_file(const char *root, const char *path, const struct afloat_file_state *known) {
  char whole[PATH_MAX];
  size_t root_count = strlen(root), path_count = strlen(path);
  if (root_count + path_count + 2 > sizeof whole) return 0;
  memcpy(whole, root, root_count);
  whole[root_count] = '/';
  char *name = memcpy(whole + root_count + 1, path, path_count + 1);
  struct statx status;
  for (char *end; (end = strchr(name, '/')) != NULL; name = end + 1) {
    *end = 0;
    if (end == name || strcmp(name, "..") == 0 || status_of_name(whole, &status) != 0 || !S_ISDIR(status.stx_mode)) return 0;
    *end = '/';
  }
  return status_of_name(whole, &status) == 0 && status.stx_ino == known->inode &&
         makedev(status.stx_dev_major, status.stx_dev_minor) == known->device && (int64_t)status.stx_size == known->byte_count &&
         status.stx_mtime.tv_sec == known->modified_second && status.stx_mtime.tv_nsec == known->modified_nanosecond &&
         status.stx_ctime.tv_sec == known->changed_second && status.stx_ctime.tv_nsec == known->changed_nanosecond &&
         status.stx_mode == known->mode && status.stx_uid == known->user && status.stx_gid == known->group;
}

ssize_t afloat_read_cached(int file, void *bytes, size_t room, int64_t offset) {
  struct iovec piece = {.iov_base = bytes, .iov_len = room};
  ssize_t count = preadv2(file, &piece, 1, offset, RWF_NOWAIT);
  return count >= 0 ? count : -errno;
}

void afloat_read_ahead(int file, int64_t offset, int64_t count) {
  posix_fadvise(file, offset, count, POSIX_FADV_WILLNEED);
}

ssize_t afloat_send_file(int socket, int file, int64_t offset, size_t count) {
  off_t position = offset;
  while (1) {
    ssize_t sent = sendfile(socket, file, &position, count);
    if (sent >= 0) return sent;
    if (errno != EINTR) return -errno;
  }
}
