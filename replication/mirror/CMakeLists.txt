vxs_library(vxs_replication_mirror
  SOURCES
    byte_budget.cc
    journal_chunks.cc
    journal_mirror.cc
    journal_restorer.cc
  LINK vxs_base vxs_journal_format vxs_protocol vxs_replication_etcd)
