// HistoryWriter: commits for domain events (introduced, shutdown, resumed, uuid-changed, released).
#include "store/history/history_writer.hh"

namespace vxs::store {

HistoryResult<void> HistoryWriter::add_state(const StateRecord& record) {
  share_.follow(record);
  const auto domid = life_of(record.change);
  if (!domid) return {};
  if (auto ready = ready_shadow(); !ready) return ready;
  const std::string path = life_path(*domid);
  const auto text = shadow_->read_file(path);
  if (!text) return tl::unexpected(text.error());
  const auto step = next_life(*text, record.change, record.time_us);
  if (!step) return {};
  if (auto done = close_fold(); !done) return done;
  if (auto done = shadow_->write_file(path, step->text); !done) return done;
  const auto root = shadow_->flush();
  if (!root) return tl::unexpected(root.error());
  const std::string_view now = step->text.empty() ? *text : step->text;
  const std::string name = *domid == 0 ? std::string() : names_->of(*domid);
  add_own(*root, record.seq, record.time_us,
          make_life_message({.seq = record.seq,
                             .time_us = record.time_us,
                             .domid = *domid,
                             .name = name,
                             .incarnation = life_value(now, "incarnation"),
                             .connection = record.request.connection,
                             .event = step->event,
                             .boot_id = boot_id_}));
  if (step->event == "shutdown crash" || step->event == "shutdown watchdog") {
    pin_crash(*domid, record.seq);
  }
  return {};
}

}  // namespace vxs::store
