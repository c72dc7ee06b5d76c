vxs_library(vxs_update_request LINK)
