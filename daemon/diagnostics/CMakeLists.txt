vxs_library(vxs_diagnostics LINK)
