vxs_library(vxs_files LINK)
