vxs_library(vxs_replication_etcd
  LINK vxs_base)
