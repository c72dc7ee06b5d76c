vxs_library(vxs_checkpoint LINK)
