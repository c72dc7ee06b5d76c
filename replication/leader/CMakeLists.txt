vxs_library(vxs_replication_leader
  SOURCES
    ha_keys.cc
    leader.cc
    leader_key.cc
    lineage.cc
    recovery.cc
  LINK vxs_base vxs_journal_format vxs_protocol vxs_replication_etcd vxs_replication_mirror)
