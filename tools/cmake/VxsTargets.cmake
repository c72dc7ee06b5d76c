# The functions that add the project's libraries and programs.

# The include path and compiler flags of the project's own code.
add_library(vxs_flags INTERFACE)
target_include_directories(vxs_flags INTERFACE ${PROJECT_SOURCE_DIR})
target_compile_options(vxs_flags INTERFACE
  -Wall -Wextra $<$<COMPILE_LANGUAGE:CXX>:-Wconversion>
  -fno-omit-frame-pointer -fstack-protector-strong)
target_link_libraries(vxs_flags INTERFACE fmt::fmt spdlog::spdlog Threads::Threads)

if(VXS_COVERAGE)
  # Counter relocation lets a process keep its counters in a mapped file, so that they survive
  # SIGKILL and exec. Shared libraries are left out: the tests preload them into other programs.
  set(counted "$<NOT:$<STREQUAL:$<TARGET_PROPERTY:TYPE>,SHARED_LIBRARY>>")
  target_compile_options(vxs_flags INTERFACE
    "$<${counted}:SHELL:-fprofile-instr-generate -fcoverage-mapping -mllvm -runtime-counter-relocation>")
  target_link_options(vxs_flags INTERFACE "$<${counted}:-fprofile-instr-generate>")
endif()

# vxs_library(NAME SOURCES file... LINK library...)
#
# Adds a library that consists of whole directories. SOURCES lists them from the lowest layer to the
# highest. A file may include headers from its own directory, from the directories before it, and
# from the libraries that are linked. tools/dev/check-layers verifies this.
function(vxs_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;LINK")
  add_library(${name} STATIC ${arg_SOURCES})
  target_link_libraries(${name} PUBLIC vxs_flags ${arg_LINK})
endfunction()

# vxs_executable(NAME SOURCES file... LINK library...)
function(vxs_executable name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;LINK")
  add_executable(${name} ${arg_SOURCES})
  target_link_libraries(${name} PRIVATE vxs_flags ${arg_LINK})
endfunction()

# vxs_optimise_less(TARGET...)
#
# Compiles code that is never hot with -O1 instead of -O2, which saves a quarter of the time. This
# applies to the packages too, so that the tests run the code that ships.
function(vxs_optimise_less)
  string(TOUPPER "${CMAKE_BUILD_TYPE}" type)
  if("${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${type}}" MATCHES "-O[23]")
    set_property(TARGET ${ARGN} APPEND PROPERTY COMPILE_OPTIONS -O1)
  endif()
endfunction()

# The output of protoc. Tools that parse the sources, such as clang-tidy and clangd, need it.
add_custom_target(generated_headers)

# vxs_protobuf_sources(LIBRARY [GRPC] file.proto...)
#
# Adds the generated classes, and with GRPC the services, to LIBRARY. A program must load only one
# protobuf runtime: the lite one, or gRPC's full one if the program has the property VXS_USES_GRPC.
function(vxs_protobuf_sources library)
  cmake_parse_arguments(PARSE_ARGV 1 arg GRPC "" "")
  set(directory ${CMAKE_CURRENT_BINARY_DIR}/generated)
  file(MAKE_DIRECTORY ${directory})
  set(options --cpp_out=${directory})
  set(extensions pb.cc pb.h)
  if(arg_GRPC)
    list(APPEND options --grpc_out=${directory} --plugin=protoc-gen-grpc=${VXS_GRPC_PLUGIN})
    list(APPEND extensions grpc.pb.cc grpc.pb.h)
  endif()

  set(generated "")
  foreach(proto ${arg_UNPARSED_ARGUMENTS})
    cmake_path(ABSOLUTE_PATH proto)
    cmake_path(GET proto PARENT_PATH parent)
    cmake_path(GET proto STEM stem)
    list(TRANSFORM extensions PREPEND ${directory}/${stem}. OUTPUT_VARIABLE outputs)
    add_custom_command(OUTPUT ${outputs}
      COMMAND protobuf::protoc ${options} -I${parent} ${proto} DEPENDS ${proto} VERBATIM)
    list(APPEND generated ${outputs})
  endforeach()
  add_custom_target(${library}_generated DEPENDS ${generated})
  add_dependencies(${library} ${library}_generated)
  add_dependencies(generated_headers ${library}_generated)

  set_source_files_properties(${generated} PROPERTIES COMPILE_OPTIONS -w)
  target_sources(${library} PRIVATE ${generated})
  target_include_directories(${library} SYSTEM PUBLIC ${directory})
  target_link_libraries(${library} PUBLIC
    protobuf::libprotobuf$<$<NOT:$<BOOL:$<TARGET_PROPERTY:VXS_USES_GRPC>>>:-lite>)
endfunction()
