# Finds the external libraries, and reports all missing ones in one message.

set(missing "")

# vxs_require(VARIABLE NAME PACKAGE): records the dependency NAME, which Debian ships in PACKAGE, as
# missing unless VARIABLE is true.
macro(vxs_require variable name package)
  if(NOT ${variable})
    string(APPEND missing "  ${name} (Debian package: ${package})\n")
  endif()
endmacro()

# vxs_find_package(NAME PACKAGE): finds a library through its CMake files.
macro(vxs_find_package name package)
  find_package(${name} CONFIG QUIET)
  vxs_require(${name}_FOUND ${name} ${package})
endmacro()

# vxs_find_module(NAME PACKAGE [>=VERSION]): finds a library through pkg-config, as PkgConfig::NAME.
macro(vxs_find_module name package)
  pkg_check_modules(${name} QUIET IMPORTED_TARGET ${name}${ARGN})
  vxs_require(${name}_FOUND ${name}${ARGN} ${package})
endmacro()

# vxs_find_header(NAME HEADER PACKAGE): finds a header-only library.
macro(vxs_find_header name header package)
  find_path(${name}_INCLUDE_DIR ${header})
  vxs_require(${name}_INCLUDE_DIR ${name} ${package})
  include_directories(SYSTEM ${${name}_INCLUDE_DIR})
endmacro()

find_package(Threads REQUIRED)
find_package(PkgConfig QUIET)
vxs_require(PKG_CONFIG_FOUND pkg-config pkg-config)

vxs_find_header(tl-expected tl/expected.hpp libexpected-dev)
vxs_find_header(tomlplusplus toml++/toml.h libtomlplusplus-dev)
vxs_find_module(libcrypto libssl-dev)
vxs_find_module(libevent_core libevent-dev)
vxs_find_module(libevent_extra libevent-dev)
vxs_find_module(libgit2 libgit2-dev)
vxs_find_module(libseccomp libseccomp-dev >=2.5.2)
vxs_find_module(xencall libxen-dev)
vxs_find_module(xenevtchn libxen-dev)
vxs_find_module(xengnttab libxen-dev)
vxs_find_module(xenstore libxen-dev)
vxs_find_module(zlib zlib1g-dev)
vxs_find_package(CLI11 libcli11-dev)
vxs_find_package(fmt libfmt-dev)
vxs_find_package(nlohmann_json nlohmann-json3-dev)
vxs_find_package(spdlog libspdlog-dev)

# Since version 22, protobuf works only with its own CMake files. Debian's version 21 has none.
find_package(Protobuf CONFIG QUIET)
if(NOT Protobuf_FOUND)
  find_package(Protobuf MODULE QUIET)
  vxs_require(Protobuf_PROTOC_EXECUTABLE protoc protobuf-compiler)
endif()
vxs_require(Protobuf_FOUND protobuf libprotobuf-dev)

if(BUILD_TESTING)
  set(missing_for_product "${missing}")
  find_package(GTest CONFIG QUIET)
  if(TARGET GTest::gmock)
    set(has_gmock TRUE)
  endif()
  vxs_require(has_gmock "GoogleTest with GoogleMock" libgmock-dev)
  vxs_find_package(benchmark libbenchmark-dev)
  vxs_find_package(rapidcheck librapidcheck-dev)
  if(NOT missing STREQUAL missing_for_product)
    string(APPEND missing
      "hint: with -DBUILD_TESTING=OFF, GoogleTest, benchmark and rapidcheck are not required")
  endif()
endif()

if(missing)
  message(FATAL_ERROR "cannot find these dependencies:\n${missing}")
endif()

# gRPC is optional. Its CMake files fail if the plugin is not installed, so search for that first.
find_program(VXS_GRPC_PLUGIN grpc_cpp_plugin)
if(VXS_GRPC_PLUGIN)
  find_package(gRPC CONFIG QUIET)
endif()
pkg_check_modules(libcurl QUIET IMPORTED_TARGET libcurl)
if(gRPC_FOUND AND libcurl_FOUND)
  find_package(OpenSSL REQUIRED)
elseif(gRPC_FOUND)
  message(FATAL_ERROR "cannot find libcurl (Debian package: libcurl4-openssl-dev), which "
    "vxenstored-replicate requires. To omit that program, set CMAKE_DISABLE_FIND_PACKAGE_gRPC=ON.")
else()
  message(STATUS "vxenstored-replicate is not built: it requires gRPC and libcurl "
    "(Debian packages: libgrpc++-dev, protobuf-compiler-grpc, libcurl4-openssl-dev)")
endif()
