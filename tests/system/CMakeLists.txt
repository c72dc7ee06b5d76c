set(VXS_TIER system)

if(TARGET vxenstored-replicate)
  add_subdirectory(etcd)
endif()
add_subdirectory(model)
add_subdirectory(packages)
add_subdirectory(web)
add_subdirectory(xen)
