// HistoryWriter: commits for domain events (introduced, shutdown, resumed, uuid-changed, released).
#include "store/history/writer/history_writer.hh"

#include "store/base/result.hh"

namespace vxs::store {

Result<void> HistoryWriter::add_state(const StateRecord& record) {
  quota_.track_lifecycle(record);
  const auto domid = affected_domain(record.change);
  if (!domid) return {};
  VXS_TRY(prepare_shadow());
  const std::string path = domain_file_path(*domid);
  const auto text = VXS_TRY(shadow_->read_file(path));
  const auto update = update_domain_file(text, record.change, record.time_us);
  if (!update) return {};
  VXS_TRY(flush_squash());
  VXS_TRY(shadow_->write_file(path, update->text));
  const auto root = VXS_TRY(shadow_->flush());
  const std::string_view contents = update->text.empty() ? text : update->text;
  const std::string name = *domid == 0 ? std::string() : vm_names_->lookup(*domid);
  add_daemon_commit(
      root, record.seq, record.time_us,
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
