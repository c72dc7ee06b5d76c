# The usual binary directory, <build>/tools/vxs, is the path of the program itself.
add_subdirectory(vxs vxs.build)
