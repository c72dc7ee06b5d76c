foreach(folder app client watch shell core hypervisor rings domains quota history supervisor swap session
        live_update quorum)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
