// A named place in the program at which tests end the process (docs/crash-points.md has them all).
//
// A crash point costs one instruction that does nothing, so the tested program is the shipped one.
// Its address and name are in a section that is never loaded. A test writes a breakpoint over the
// instruction in the running process. SIGTRAP then ends the process as SIGKILL would: no
// instruction of ours runs any more (tests/crash/kept/crash_points.hh).
#pragma once

#if defined(__x86_64__) || defined(__aarch64__)
/// `name`: a literal of small letters and dashes. Every store before it is done, none after it.
#define VXS_CRASH_POINT(name)                             \
  asm volatile(                                           \
      "990: nop\n"                                        \
      ".pushsection .vxs_crash_points,\"?\",%%progbits\n" \
      ".8byte 990b\n"                                     \
      ".asciz \"" name                                    \
      "\"\n"                                              \
      ".popsection\n"                                     \
      :                                                   \
      :                                                   \
      : "memory")
#else
#define VXS_CRASH_POINT(name) \
  do {                        \
  } while (false)
#endif
