// Provides defaults for VXS_BUILD_DIR and VXS_SOURCE_DIR, so that test programs also run without
// ctest. The paths are compiled into this file only, because ccache cannot share an object that
// contains them between checkouts.
#include <stdlib.h>

// Runs before the static constructors of the test program, some of which read these variables.
__attribute__((constructor(101))) static void set_default_paths(void) {
  setenv("VXS_BUILD_DIR", BUILD_DIR, 0);
  setenv("VXS_SOURCE_DIR", SOURCE_DIR, 0);
}
