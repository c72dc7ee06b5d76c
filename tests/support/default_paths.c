// Provides defaults for VXS_BUILD_DIR and VXS_SOURCE_DIR, so that test programs also run without
// ctest. The paths are compiled into this file only, because ccache cannot share an object that
// contains them between checkouts.
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>

// Runs before the static constructors of the test program, some of which read these variables.
__attribute__((constructor(101))) static void set_default_paths(void) {
  setenv("VXS_BUILD_DIR", BUILD_DIR, 0);
  setenv("VXS_SOURCE_DIR", SOURCE_DIR, 0);
}

// Tests must not depend on the settings of the user's shell.
__attribute__((constructor(101))) static void set_umask_and_file_limit(void) {
  umask(022);
  const rlim_t wanted = 20000;
  struct rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) return;
  limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
  setrlimit(RLIMIT_NOFILE, &limit);
}
