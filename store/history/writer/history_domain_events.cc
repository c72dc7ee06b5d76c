// HistoryWriter: commits for domain events (introduced, shutdown, resumed, uuid-changed, released).
#include "store/history/writer/history_writer.hh"

namespace vxs::store {

HistoryResult<void> HistoryWriter::add_state(const StateRecord& record) {
  quota_.track_lifecycle(record);
  const auto domid = affected_domain(record.change);
  if (!domid) return {};
  if (auto ready = prepare_shadow(); !ready) return ready;
  const std::string path = domain_file_path(*domid);
  const auto text = shadow_->read_file(path);
  if (!text) return tl::unexpected(text.error());
  const auto update = update_domain_file(*text, record.change, record.time_us);
  if (!update) return {};
  if (auto result = flush_squash(); !result) return result;
  if (auto result = shadow_->write_file(path, update->text); !result) return result;
  const auto root = shadow_->flush();
  if (!root) return tl::unexpected(root.error());
  const std::string_view contents = update->text.empty() ? *text : update->text;
  const std::string name = *domid == 0 ? std::string() : vm_names_->lookup(*domid);
  add_daemon_commit(
      *root, record.seq, record.time_us,
      make_domain_event_message({.seq = record.seq,
                                 .time_us = record.time_us,
                                 .domid = *domid,
                                 .name = name,
                                 .incarnation = domain_file_value(contents, "incarnation"),
                                 .connection = record.request.connection,
                                 .event = update->event,
                                 .boot_id = boot_id_}));
  if (update->event == "shutdown crash" || update->event == "shutdown watchdog") {
    pin_crash(*domid, record.seq);
  }
  return {};
}

}  // namespace vxs::store
