#include "tools/vxs/commits/watch_entry.hh"

#include <fmt/format.h>

#include <utility>

#include "store/history/reader/revision.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {

WatchEntry WatchEntry::create(reader::WatchChange change, WatchFormatter& formatter) {
  WatchEntry entry{std::move(change)};
  store::WatchEvent watch = entry.change.watches.front();
  entry.client = escape_line_breaks(formatter.client(watch));
  watch.client.pid = 0;
  entry.author = escape_line_breaks(formatter.client(watch));
  return entry;
}

std::string WatchEntry::describe() const {
  std::string text = WatchFormatter::path(change.watches.front());
  if (change.is_start()) return "watch " + text;
  if (change.watches.size() > 1) text += fmt::format(" and {} more", change.watches.size() - 1);
  if (change.kind != store::WatchEvent::Kind::kUnwatch) text += " (disconnected)";
  return "unwatch " + text;
}

std::string WatchEntry::json() const {
  Json paths = Json::array();
  for (const store::WatchEvent& watch : change.watches) paths.push_back(watch.path);
  return json_line("watch_change", {{"seq", change.seq},
                                    {"time", reader::format_utc_time(change.time_us)},
                                    {"author", author},
                                    {"client", client},
                                    {"domid", change.watches.front().client.domid},
                                    {"connection", change.watches.front().connection},
                                    {"op", change.is_start() ? "watch" : "unwatch"},
                                    {"description", describe()},
                                    {"paths", std::move(paths)},
                                    {"changes", Json::array()},
                                    {"races", Json::array()}});
}

Result<bool> print_watch_details(Context& context, const reader::Repository& repository, Seq seq) {
  if (seq == 0) return false;
  const auto head = VXS_TRY(repository.main_head());
  reader::LogFilter range;
  range.after_seq = seq - 1;
  range.up_to_seq = seq;
  reader::WatchChanges changes(
      repository, head, range, [](const auto&, const auto&) { return true; }, /*is_bounded=*/false);
  const auto change = VXS_TRY(changes.take_after(0));
  if (!change) return false;
  const auto commit = VXS_TRY(reader::read_commit(repository, head));
  reader::VmLabels labels(repository);
  WatchFormatter formatter(commit, labels);
  const WatchEntry entry = WatchEntry::create(*change, formatter);
  Output& out = context.out;
  if (context.json()) {
    out.write(entry.json());
    return true;
  }
  const auto field = [&](std::string_view name, const std::string& value) {
    out.write(Colour::kDim, fmt::format("{:<16}", name));
    write_line(out, {Colour::kNone, value});
  };
  field("Seq:", std::to_string(seq));
  field("Time:", reader::format_local_time(change->time_us));
  field("Client:", fmt::format("{}, connection {}", entry.client, change->watches[0].connection));
  out.write("\n");
  write_line(out, {Colour::kBold, "    " + entry.author + ": " + entry.describe()});
  if (change->is_start()) return true;
  out.write("\n");
  for (const store::WatchEvent& watch : change->watches) {
    field(watch.kind == store::WatchEvent::Kind::kWatch ? fmt::format("From #{}:", watch.seq)
                                                        : "From unknown:",
          WatchFormatter::path(watch));
  }
  return true;
}

}  // namespace vxs::tools
