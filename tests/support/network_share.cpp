// Preloaded, this gives the files below $SHARE_ROOT the locks of a network share.
//
// SHARE_LOCKS=mandatory is SMB on Linux (flock(2), "CIFS details"): a locked file refuses I/O
// through other descriptors, here of the same process. As some servers do, it also refuses to turn
// a read lock into a write lock. SHARE_LOCKS=none is NFS without a lock service.
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define NEXT(name) reinterpret_cast<decltype(&name)>(dlsym(RTLD_NEXT, #name))

static const int MAX_FD = 1024;
static ino_t locked[MAX_FD];  // by descriptor: the file that it has locked

static bool is_shared(int fd, const char* locks) {
  char link[64], path[4096] = {};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const char *root = getenv("SHARE_ROOT"), *mode = getenv("SHARE_LOCKS");
  return root && mode && !strcmp(mode, locks) && readlink(link, path, sizeof path - 1) > 0 &&
         !strncmp(path, root, strlen(root));
}

static ino_t inode(int fd) {
  struct stat status;
  return fstat(fd, &status) || !S_ISREG(status.st_mode) ? 0 : status.st_ino;
}

static int fail(int code) { return errno = code, -1; }

static bool is_refused(int fd) {
  ino_t file = inode(fd);
  for (int other = 0; file && other < MAX_FD; other++)
    if (other != fd && locked[other] == file) return is_shared(fd, "mandatory");
  return false;
}

extern "C" {
int flock(int fd, int operation) noexcept {
  if (is_shared(fd, "none")) return fail(ENOLCK);
  int result = NEXT(flock)(fd, operation);
  if (!result && fd < MAX_FD) locked[fd] = operation & LOCK_UN ? 0 : inode(fd);
  return result;
}

int close(int fd) {
  if (fd >= 0 && fd < MAX_FD) locked[fd] = 0;
  return NEXT(close)(fd);
}

#define CONTROL(name)                                                                   \
  int name(int fd, int command, ...) {                                                  \
    va_list rest;                                                                       \
    va_start(rest, command);                                                            \
    auto* range = va_arg(rest, struct flock*);                                          \
    va_end(rest);                                                                       \
    if (command == F_SETLK || command == F_SETLKW || command == F_GETLK) {              \
      if (is_shared(fd, "none")) return fail(ENOLCK);                                   \
      bool is_upgrade = command != F_GETLK && range->l_type == F_WRLCK && range->l_len > 1; \
      if (is_upgrade && is_shared(fd, "mandatory")) return fail(EACCES);                \
    }                                                                                   \
    return NEXT(name)(fd, command, range);                                              \
  }
CONTROL(fcntl)
CONTROL(fcntl64)

#define GUARD(name, parameters, arguments) \
  ssize_t name parameters { return is_refused(fd) ? fail(EACCES) : NEXT(name) arguments; }
GUARD(read, (int fd, void* data, size_t size), (fd, data, size))
GUARD(write, (int fd, const void* data, size_t size), (fd, data, size))
GUARD(pread64, (int fd, void* data, size_t size, off64_t at), (fd, data, size, at))
GUARD(pwrite64, (int fd, const void* data, size_t size, off64_t at), (fd, data, size, at))
}
