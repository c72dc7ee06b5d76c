// Named points at which tests can crash the process. They are listed in
// docs/internals/crash-points.md.
//
// A crash point is a single nop instruction, so tests run the same binary that is shipped. Its
// address and name are stored in an ELF section that is not loaded. A test replaces the nop with a
// breakpoint in the running process. SIGTRAP then terminates the process as SIGKILL would, without
// running any more of its code (tests/support/crash_points.hh).
#pragma once

#if defined(VXS_FUZZ)
namespace vxs {
/// The fuzzer runs the daemon in its own process, so its build calls this function instead.
inline void (*crash_point_hook)(const char* name) = [](const char*) {};
}  // namespace vxs
#define VXS_CRASH_POINT(name) ::vxs::crash_point_hook(name)
#elif defined(__x86_64__) || defined(__aarch64__)
/// `name` is a string literal of lower-case letters and hyphens. The macro is a compiler barrier:
/// all earlier memory writes are executed before it, and no later ones. The section flag R stops
/// the linker from discarding the section as unused.
#define VXS_CRASH_POINT(name)                              \
  asm volatile(                                            \
      "990: nop\n"                                         \
      ".pushsection .vxs_crash_points,\"R?\",%%progbits\n" \
      ".8byte 990b\n"                                      \
      ".asciz \"" name                                     \
      "\"\n"                                               \
      ".popsection\n"                                      \
      :                                                    \
      :                                                    \
      : "memory")
#else
#define VXS_CRASH_POINT(name) \
  do {                        \
  } while (false)
#endif
