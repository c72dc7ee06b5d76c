// CMake builds a precompiled header as part of a target, and a target needs a source file.
