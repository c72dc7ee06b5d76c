/* LD_PRELOAD library for the daemon. It advances CLOCK_REALTIME by the offset (an int64_t, in
 * microseconds) stored in the file $VXS_SCENARIO_CLOCK, so that tests need not wait for a 40 s
 * timeout. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t* offset_us;

__attribute__((constructor)) static void open_clock(void) {
  const char* const path = getenv("VXS_SCENARIO_CLOCK");
  const int file = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return;
  void* const page = mmap(NULL, sizeof *offset_us, PROT_READ, MAP_SHARED, file, 0);
  if (page != MAP_FAILED) offset_us = page;
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec* now) {
  const long result = syscall(SYS_clock_gettime, clock, now);
  if (result != 0 || clock != CLOCK_REALTIME || offset_us == NULL) return (int)result;
  const int64_t us = *offset_us + now->tv_nsec / 1000;
  now->tv_sec += us / 1000000;
  now->tv_nsec = us % 1000000 * 1000 + now->tv_nsec % 1000;
  return 0;
}
