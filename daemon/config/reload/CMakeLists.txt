vxs_library(vxs_config_reload LINK)
