# Settings that apply to every target: ccache, linking and the sanitizers.

# Each library is one object file. A program keeps only the parts and shared libraries that it uses.
add_compile_options(-ffunction-sections -fdata-sections)
add_link_options(LINKER:--gc-sections LINKER:--as-needed)

if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # Postpone garbage collection (KiB). The largest units need about the same memory either way.
  add_compile_options(--param=ggc-min-heapsize=524288)
endif()

find_program(VXS_CCACHE ccache)
if(NOT DEFINED CMAKE_CXX_COMPILER_LAUNCHER)
  # Huge pages make the compilers a tenth faster.
  set(CMAKE_CXX_COMPILER_LAUNCHER env GLIBC_TUNABLES=glibc.malloc.hugetlb=1)
  if(VXS_CCACHE)
    # In depend mode, a cache miss costs no additional run of the preprocessor. ccache needs the
    # other settings to cache files that use a precompiled header.
    list(APPEND CMAKE_CXX_COMPILER_LAUNCHER
      CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros ${VXS_CCACHE})
    add_compile_options("$<$<COMPILE_LANG_AND_ID:CXX,Clang>:SHELL:-Xclang -fno-pch-timestamp>")
  endif()
endif()

if(VXS_SANITIZE STREQUAL "address")
  # The vptr check opens a pipe to probe an address. In tests that exhaust the file descriptors, it
  # reports every object as invalid.
  add_compile_options(-fsanitize=address,undefined -fno-sanitize=vptr -fno-sanitize-recover=all
    $<$<CXX_COMPILER_ID:Clang>:-fsanitize-ignorelist=${CMAKE_CURRENT_LIST_DIR}/ubsan-ignorelist.txt>)
  add_link_options(-fsanitize=address,undefined)
  add_compile_definitions(VXS_ASAN=1)
elseif(VXS_SANITIZE STREQUAL "thread")
  add_compile_options(-fsanitize=thread)
  add_link_options(-fsanitize=thread)
  add_compile_definitions(VXS_TSAN=1)
elseif(VXS_SANITIZE)
  message(FATAL_ERROR "invalid VXS_SANITIZE '${VXS_SANITIZE}': expected 'address', 'thread' or empty")
endif()
if(VXS_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
  add_compile_definitions(VXS_FUZZ)
endif()
