# Toolchain file for the presets that use clang. The project needs clang 16 or later, and
# Debian 12 installs clang 14 under the plain name.
find_program(CMAKE_C_COMPILER NAMES clang-19 clang-16 clang REQUIRED)
find_program(CMAKE_CXX_COMPILER NAMES clang++-19 clang++-16 clang++ REQUIRED)
set(CMAKE_SHARED_LINKER_FLAGS_INIT -fuse-ld=lld)
set(CMAKE_EXE_LINKER_FLAGS_INIT -fuse-ld=lld)
