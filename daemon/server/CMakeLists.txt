vxs_library(vxs_server
  SOURCES clock.cc account.cc accounts.cc read_set.cc fairness.cc outbox.cc transaction_log.cc replayed_events.cc connection.cc domains.cc
    watches.cc watch_trie.cc admission.cc backpressure.cc delivery.cc delivery_events.cc
    server.cc server_records.cc server_transactions.cc server_maintenance.cc server_resume.cc
    lifecycle.cc lifecycle_cleanup.cc lifecycle_identity.cc lifecycle_restore.cc
    node_index.cc record_log.cc
    handler_table.cc handlers_store.cc handlers_watch.cc handlers_transaction.cc
    handlers_domain.cc live_update.cc control.cc control_check.cc control_quota.cc
    control_vxs_quota.cc control_watches.cc log_observer.cc
  LINK vxs_transactions vxs_store vxs_protocol vxs_session_area vxs_config vxs_logging vxs_journal fmt::fmt
    spdlog::spdlog)
