# With VXS_STATIC, the target static_programs links fully static versions of the daemon's programs
# and of vxs from the same object files. They are for hosts with older libraries
# (`tools/package static`) and for the Xenstore domain. This file depends on the way in which
# Debian 12 and 13 build their libraries.

set(archives "")

# vxs_find_archives(PACKAGE NAME...): appends each libNAME.a, from the Debian package PACKAGE, to
# `archives`.
macro(vxs_find_archives package)
  foreach(name ${ARGN})
    find_library(VXS_ARCHIVE_${name} lib${name}.a)
    if(NOT VXS_ARCHIVE_${name})
      message(FATAL_ERROR "cannot find lib${name}.a (Debian package: ${package})\n"
        "hint: only -DVXS_STATIC=ON requires it")
    endif()
    list(APPEND archives ${VXS_ARCHIVE_${name}})
  endforeach()
endmacro()
vxs_find_archives(libevent-dev event_extra event_core)
vxs_find_archives(libgit2-dev git2)
vxs_find_archives(libmbedtls-dev mbedcrypto)
vxs_find_archives(libpcre2-dev pcre2-8)
vxs_find_archives(libprotobuf-dev protobuf-lite)
vxs_find_archives(libseccomp-dev seccomp)
vxs_find_archives(libssl-dev crypto)
vxs_find_archives(libxen-dev xencall xenevtchn xengnttab xenstore xentoollog xentoolcore)
vxs_find_archives(zlib1g-dev z)

execute_process(COMMAND ${CMAKE_NM} ${VXS_ARCHIVE_git2} OUTPUT_VARIABLE symbols ERROR_QUIET
  COMMAND_ERROR_IS_FATAL ANY)
if(NOT symbols MATCHES " U mbedtls_" OR fmt_VERSION VERSION_GREATER_EQUAL 11)
  message(FATAL_ERROR "cannot link static programs: they require fmt 9 or 10, and a libgit2 that "
    "uses Mbed TLS\nhint: build them on Debian 12 or 13, or use -DVXS_STATIC=OFF")
endif()

# libgit2's network transports depend on libssh2, TLS, Kerberos and an HTTP parser. This project
# never uses them, so their initialisation is replaced with no-ops (--wrap), and the functions that
# they would call are stubs that trap.
string(REGEX MATCHALL " U (gss|libssh2|http|mbedtls_(ssl|x509|ctr_drbg|entropy))_[a-z0-9_]+"
  calls "${symbols}")
list(REMOVE_DUPLICATES calls)
list(JOIN calls "\n" code)
string(REGEX REPLACE " U ([a-z0-9_]+)" "void \\1(void) { __builtin_trap(); }" code "${code}")
string(APPEND code "\nvoid *GSS_C_NT_HOSTBASED_SERVICE;\n")
foreach(start mbedtls_stream transport_ssh transport_ssh_libssh2)
  string(APPEND code "int __wrap_git_${start}_global_init(void) { return 0; }\n")
  list(APPEND wraps "LINKER:--wrap=git_${start}_global_init")
endforeach()
file(GENERATE OUTPUT static/git_stubs.c CONTENT "${code}")

# Debian ships no archives of fmt and spdlog, so build them from their headers.
set(sources ${CMAKE_CURRENT_LIST_DIR}/static)
add_library(vxs_static_support OBJECT ${sources}/fmt.cc ${sources}/nss_config.cc
  ${sources}/spdlog.cc ${PROJECT_BINARY_DIR}/static/git_stubs.c)
target_link_libraries(vxs_static_support PRIVATE spdlog::spdlog)
set_target_properties(vxs_static_support PROPERTIES UNITY_BUILD OFF)

# Name the project's libraries by file, because their targets would add the shared libraries.
set(libraries "")
foreach(directory protocol store transactions daemon tools/vxs tools/vxs/web)
  get_property(targets DIRECTORY ${directory} PROPERTY BUILDSYSTEM_TARGETS)
  foreach(target ${targets})
    get_target_property(type ${target} TYPE)
    if(type STREQUAL "STATIC_LIBRARY")
      list(APPEND libraries $<TARGET_FILE:${target}>)
    endif()
  endforeach()
endforeach()

add_custom_target(static_programs)
foreach(program vxenstored vxenstored-history vxs)
  # Keep the -static suffix in the file name. Otherwise, `ninja vxs` would build this target.
  add_executable(${program}-static $<TARGET_OBJECTS:${program}> $<TARGET_OBJECTS:vxs_static_support>)
  set_target_properties(${program}-static PROPERTIES RUNTIME_OUTPUT_DIRECTORY static)
  target_link_libraries(${program}-static PRIVATE
    -Wl,--start-group ${libraries} ${archives} -Wl,--end-group)
  # Use -static-pie rather than -static, which makes the first exception in a process take 5 ms to
  # sort the unwind table. The linker's warnings about NSS functions are harmless: see nss_config.cc.
  target_link_options(${program}-static PRIVATE -static-pie ${wraps})
  add_dependencies(${program}-static vxenstored vxs)
  add_dependencies(static_programs ${program}-static)
endforeach()
