vxs_library(vxs_replication_leader
  SOURCES
    leader.cc
    leader_key.cc
  LINK vxs_base vxs_protocol vxs_replication_etcd vxs_replication_mirror)
