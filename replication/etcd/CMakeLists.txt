vxs_library(vxs_replication_etcd
  SOURCES
    cluster_check.cc
  LINK vxs_base)
