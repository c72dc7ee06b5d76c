// Tells a test program where its build and its checkout lie, unless the environment does, so that
// it also runs by hand. Only this file has the paths, because ccache cannot use a unit that has one
// for another checkout.
#include <stdlib.h>

// Before the programs' own static objects, some of which ask.
__attribute__((constructor(101))) static void tell_places(void) {
  setenv("VXS_BUILD_DIR", BUILD_DIR, 0);
  setenv("VXS_SOURCE_DIR", SOURCE_DIR, 0);
}
