vxs_library(vxs_server_quotas
  SOURCES
    accounts.cc
    fairness.cc
    read_set.cc
    refusal_limiter.cc
  LINK vxs_base vxs_config vxs_protocol vxs_server_common vxs_server_domains vxs_transactions)
