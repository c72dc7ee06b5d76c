# Libraries whose sonames change between distribution releases are linked statically, so that a
# binary built on one release runs on the next. Each keeps the target name that its own package
# uses. A security fix in one of them requires a rebuild. The test needed_libraries lists the shared
# libraries that the daemon may still depend on. The option VXS_LINK_SHARED skips this file.

# Debian ships no static libraries for fmt and spdlog, so build them from their headers. The compile
# definitions match those of Debian's shared libraries.
find_path(VXS_FMT_HEADERS fmt/format-inl.h REQUIRED)
find_path(VXS_SPDLOG_HEADERS spdlog/spdlog-inl.h REQUIRED)
add_library(vxs_fmt STATIC ${CMAKE_CURRENT_LIST_DIR}/linked_in/fmt.cc)
target_compile_definitions(vxs_fmt PUBLIC FMT_SHARED)
add_library(vxs_spdlog STATIC ${CMAKE_CURRENT_LIST_DIR}/linked_in/spdlog.cc)
target_compile_definitions(vxs_spdlog PUBLIC SPDLOG_SHARED_LIB SPDLOG_COMPILED_LIB SPDLOG_FMT_EXTERNAL)
target_link_libraries(vxs_spdlog PUBLIC vxs_fmt Threads::Threads)
# These are also linked into fakexen, a shared library that is preloaded into uninstrumented
# programs.
set_target_properties(vxs_fmt vxs_spdlog PROPERTIES POSITION_INDEPENDENT_CODE ON)
target_compile_options(vxs_fmt PRIVATE -fno-sanitize=all)
target_compile_options(vxs_spdlog PRIVATE -fno-sanitize=all)
add_library(fmt::fmt ALIAS vxs_fmt)
add_library(spdlog::spdlog ALIAS vxs_spdlog)

# vxs_static(VARIABLE NAME PACKAGE): sets VARIABLE to the path of libNAME.a, or fails with a hint to
# install the Debian package PACKAGE.
function(vxs_static variable name package)
  find_library(${variable} lib${name}.a)
  if(NOT ${variable})
    message(FATAL_ERROR "cannot find lib${name}.a: install the Debian package ${package}, "
      "or use the shared libraries with -DVXS_LINK_SHARED=ON")
  endif()
endfunction()
vxs_static(VXS_LIBEVENT event_core libevent-dev)
vxs_static(VXS_LIBEVENT_EXTRA event_extra libevent-dev)
vxs_static(VXS_LIBCRYPTO crypto libssl-dev)
vxs_static(VXS_LIBGIT2 git2 libgit2-dev)
vxs_static(VXS_LIBPCRE2 pcre2-8 libpcre2-dev)
vxs_static(VXS_LIBMBEDCRYPTO mbedcrypto libmbedtls-dev)
vxs_static(VXS_LIBPROTOBUF protobuf-lite libprotobuf-dev)

set_target_properties(PkgConfig::libevent PROPERTIES INTERFACE_LINK_LIBRARIES "${VXS_LIBEVENT}")

# A program must contain only one protobuf runtime, so do not link protobuf::libprotobuf. Debian's
# archive is position-independent enough for executables, but not for shared libraries.
set_target_properties(protobuf::libprotobuf-lite PROPERTIES
  IMPORTED_LOCATION "${VXS_LIBPROTOBUF}"
  IMPORTED_LOCATION_RELEASE "${VXS_LIBPROTOBUF}"
  IMPORTED_LOCATION_DEBUG "${VXS_LIBPROTOBUF}")

# libevent's HTTP server.
add_library(vxs_http INTERFACE)
target_link_libraries(vxs_http INTERFACE ${VXS_LIBEVENT_EXTRA} ${VXS_LIBEVENT})

# The history uses only two hash functions from OpenSSL, and they do not pull in the rest of it.
add_library(vxs_hashes INTERFACE)
target_link_libraries(vxs_hashes INTERFACE ${VXS_LIBCRYPTO})

# libgit2's network transports depend on libssh2, TLS, Kerberos and an HTTP parser. This project
# never uses them, so their initialisation is replaced with no-ops (--wrap), and the functions that
# they would call are stubs that trap.
execute_process(COMMAND ${CMAKE_NM} ${VXS_LIBGIT2} OUTPUT_VARIABLE symbols ERROR_QUIET
  COMMAND_ERROR_IS_FATAL ANY)
string(REGEX MATCHALL " U (gss|libssh2|http|mbedtls_(ssl|x509|ctr_drbg|entropy))_[a-z0-9_]+" calls "${symbols}")
list(REMOVE_DUPLICATES calls)
list(JOIN calls "\n" code)
string(REGEX REPLACE " U ([a-z0-9_]+)" "void \\1(void) { __builtin_trap(); }" code "${code}")
string(APPEND code "\nvoid *GSS_C_NT_HOSTBASED_SERVICE;\n")
foreach(start mbedtls_stream transport_ssh transport_ssh_libssh2)
  string(APPEND code "int __wrap_git_${start}_global_init(void) { return 0; }\n")
  list(APPEND wraps "LINKER:--wrap=git_${start}_global_init")
endforeach()
file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/linked_in/no_servers.c CONTENT "${code}")
add_library(vxs_no_servers STATIC ${CMAKE_BINARY_DIR}/linked_in/no_servers.c)
# A separate target, so that its dependencies follow it on the linker command line.
add_library(vxs_git2 STATIC IMPORTED)
set_target_properties(vxs_git2 PROPERTIES
  IMPORTED_LOCATION "${VXS_LIBGIT2}"
  INTERFACE_LINK_LIBRARIES "vxs_no_servers;${VXS_LIBPCRE2};${VXS_LIBMBEDCRYPTO};PkgConfig::zlib")
set_target_properties(PkgConfig::libgit2 PROPERTIES
  INTERFACE_LINK_OPTIONS "${wraps}"
  INTERFACE_LINK_LIBRARIES vxs_git2)
