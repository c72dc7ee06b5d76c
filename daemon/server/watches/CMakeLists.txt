vxs_library(vxs_server_watches
  SOURCES
    replayed_events.cc
    watch_trie.cc
    watches.cc
  LINK vxs_journal vxs_protocol vxs_server_common vxs_server_connection vxs_state vxs_transactions
    vxs_tree)
