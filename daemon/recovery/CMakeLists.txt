vxs_library(vxs_recovery LINK)
