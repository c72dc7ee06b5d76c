#include "tools/vxs/commits/matching_watches.hh"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "protocol/escape.hh"
#include "store/base/time_text.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/watches.hh"
#include "tools/vxs/commits/watch_matcher.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Returns nullopt if the watches were not recorded.
Result<std::optional<WatchMatches>> find_matching_watches(const reader::Repository& repository,
                                                          const reader::HistoryCommit& commit,
                                                          WatchFormatter& formatter) {
  // An aggregate commit does not carry the pending events.
  const auto range = commit.enclosing_range ? commit.enclosing_range : commit.record_range();
  const auto newest = VXS_TRY(range && range->is_aggregate ? repository.main_head() : commit.id);
  const auto events =
      VXS_TRY(reader::read_watches_at(repository, newest, {commit.message.newest_seq()}));
  if (!events) return std::nullopt;
  auto found = VXS_TRY(match_watches(repository, commit, *events));
  for (const store::WatchEvent& event : *events) {
    if (auto note = formatter.omission(event); !note.empty())
      found.notes.push_back(std::move(note));
  }
  if (commit.record_range()) found.notes.emplace_back("only the watches at the last record count");
  return found;
}

}  // namespace

std::string WatchFormatter::find_vm_label(const store::WatchEvent& event) {
  const reader::Repository& repository = labels_.repository();
  const DomId domid = event.client.domid;
  // Incarnations repeat after a reboot of the host, so compare the time as well.
  const auto has_instance = [&](const reader::HistoryCommit& commit) {
    const std::string file = reader::domain_file(repository, commit.tree, domid);
    const auto introduced_us = parse_utc_time(store::domain_file_value(file, "introduced"));
    return store::domain_file_value(file, "incarnation") ==
               std::to_string(event.client.incarnation) &&
           introduced_us.value_or(0) <= event.time_us;
  };
  if (has_instance(commit_)) return labels_.label(commit_, domid);
  reader::Revision revision;
  revision.kind = reader::Revision::Kind::kSeq;
  revision.seq = event.seq;
  const auto commit = reader::resolve_revision(repository, revision).and_then([&](const auto& id) {
    return reader::read_commit(repository, id);
  });
  return commit ? labels_.label(*commit, domid) : reader::vm_label("", domid);
}

std::string WatchFormatter::client(const store::WatchEvent& event) {
  const store::WatchClient& client = event.client;
  if (client.command.empty()) {
    if (client.domid == 0) return "dom0 kernel";
    // A host cannot reboot and reuse the same identifiers within this time.
    constexpr std::int64_t kCacheUs = 10 * kSecondUs;
    const auto [label, is_new] =
        vm_labels_.try_emplace({client.domid, client.incarnation, event.time_us / kCacheUs});
    if (is_new) label->second = find_vm_label(event);
    return label->second;
  }
  std::string name = protocol::unescape(client.command).value_or(client.command);
  if (client.pid != 0) name += fmt::format("[{}]", client.pid);
  return client.host.empty() ? name : name + '@' + client.host;
}

std::string WatchFormatter::path(const store::WatchEvent& watch) {
  return watch.depth ? fmt::format("{} (depth {})", watch.path, *watch.depth) : watch.path;
}

std::string WatchFormatter::omission(const store::WatchEvent& event) {
  if (event.kind == store::WatchEvent::Kind::kLost) {
    if (commit_.source().is_ingested()) {
      return "the log may lack watches, such as those that predate it, and the end of others";
    }
    return fmt::format("some watches from around #{} or earlier were not recorded", event.seq);
  }
  if (event.kind != store::WatchEvent::Kind::kOmit) return {};
  return fmt::format(
      "watches of {}{} were omitted from #{} (over history quota)",
      printable(escape_line_breaks(client(event))),
      event.guest == event.client.domid ? "" : fmt::format(" on devices of dom{}", event.guest),
      event.seq);
}

Json WatchFormatter::json(const store::WatchEvent& watch) {
  const bool has_start = watch.kind == store::WatchEvent::Kind::kWatch;
  Json json;
  add_bytes(json, "client", client(watch));
  json["connection"] = watch.connection;
  json["domid"] = watch.client.domid;
  json["pid"] = watch.client.pid == 0 ? Json() : Json(watch.client.pid);
  json["path"] = watch.path;
  json["depth"] = watch.depth ? Json(*watch.depth) : Json();
  json["registered_seq"] = has_start ? Json(watch.seq) : Json();
  json["registered_time"] = has_start ? Json(reader::format_utc_time(watch.time_us)) : Json();
  return json;
}

Result<void> write_matching_watches(Output& out, const reader::Repository& repository,
                                    const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  if (!can_fire_watches(commit)) return {};
  WatchFormatter formatter(commit, labels);
  const auto found = VXS_TRY(find_matching_watches(repository, commit, formatter));
  out.write("\n");
  out.write(Colour::kBold, "Matching watches:");
  if (!found) {
    out.write(" not recorded\n");
    return {};
  }
  if (found->matches.empty()) out.write(found->notes.empty() ? " none" : " none recorded");
  out.write("\n");
  const auto name = [&](const WatchMatch& match) {
    return escape_line_breaks(formatter.client(match.watch));
  };
  Table names("{:<}  ");
  for (const WatchMatch& match : found->matches) names.add(name(match));
  for (const WatchMatch& match : found->matches) {
    out.write(Colour::kCyan, "    " + names.line(name(match)));
    out.write(WatchFormatter::path(match.watch));
    if (match.path_count > 1) out.write(Colour::kDim, fmt::format("  {} paths", match.path_count));
    out.write("\n");
  }
  for (const std::string& note : found->notes) {
    out.write(Colour::kYellow, "    incomplete: " + note);
    out.write("\n");
  }
  if (!found->denied.empty()) {
    out.write(Colour::kBold, "Watches that did not fire:");
    out.write("\n");
  }
  for (const WatchMatch& match : found->denied) {
    out.write(Colour::kCyan, fmt::format("    {}  ", name(match)));
    out.write(fmt::format("{}  no permission to read {}\n", WatchFormatter::path(match.watch),
                          labels.path(commit, match.first_path)));
  }
  return {};
}

Result<Json> matching_watches_json(const reader::Repository& repository,
                                   const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  if (!can_fire_watches(commit)) return Json();
  WatchFormatter formatter(commit, labels);
  const auto found = VXS_TRY(find_matching_watches(repository, commit, formatter));
  Json json{{"coverage", "not_recorded"},
            {"notes", Json::array()},
            {"matches", Json::array()},
            {"denied", Json::array()}};
  if (!found) return json;
  json["coverage"] = found->notes.empty() ? "complete" : "incomplete";
  json["notes"] = found->notes;
  const auto add = [&](Json& list, const WatchMatch& match) {
    Json& item = list.emplace_back(formatter.json(match.watch));
    item["changed_path"] = match.first_path;
    item["changed_path_count"] = match.path_count;
  };
  for (const WatchMatch& match : found->matches) add(json["matches"], match);
  for (const WatchMatch& match : found->denied) add(json["denied"], match);
  return json;
}

}  // namespace vxs::tools
