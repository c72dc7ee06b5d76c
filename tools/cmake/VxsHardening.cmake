# Exploit mitigations for every build. An option that a distribution already sets in CXXFLAGS is
# left alone, because its value may be stronger. The test `hardening` checks the result.

# This applies to all code, so that every copy of an inline function has the same checks.
add_compile_definitions(_GLIBCXX_ASSERTIONS)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
  # With these checks, g++ 12 reports false overlaps in std::string.
  add_compile_options(-Wno-restrict)
endif()

add_link_options(LINKER:-z,relro LINKER:-z,now LINKER:-z,noexecstack)

# The sanitizers have their own, stricter checks.
if(VXS_SANITIZE)
  return()
endif()

add_compile_options(-fstack-protector-strong)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  add_compile_options(-fstack-clash-protection)
  if(NOT CMAKE_CXX_FLAGS MATCHES "-fcf-protection")
    add_compile_options(-fcf-protection=return)  # Linux enforces only shadow stacks in user space.
  endif()
elseif(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
  add_compile_options($<$<CXX_COMPILER_ID:GNU>:-fstack-clash-protection>)
  if(NOT CMAKE_CXX_FLAGS MATCHES "-mbranch-protection")
    add_compile_options(-mbranch-protection=standard)
  endif()
endif()

# _FORTIFY_SOURCE requires optimisation. tests/CMakeLists.txt turns it off, because the preloaded
# libraries define the functions that it wraps.
if(CMAKE_BUILD_TYPE MATCHES "^(Release|RelWithDebInfo|MinSizeRel)$"
    AND NOT CMAKE_CXX_FLAGS MATCHES "_FORTIFY_SOURCE")
  add_compile_options("SHELL:-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2")
endif()
