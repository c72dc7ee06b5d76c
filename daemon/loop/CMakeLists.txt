vxs_library(vxs_loop LINK PkgConfig::libevent)
