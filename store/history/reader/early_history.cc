#include "store/history/reader/early_history.hh"

#include <algorithm>
#include <array>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/git/commit_object.hh"

namespace vxs::store::reader {
namespace {

constexpr std::string_view kConflictRefPrefix = "refs/conflicts/";

std::string convert_value(std::string_view text) {
  return consume_prefix(text, kLayout1Omitted) ? std::string(kOmitted).append(text)
                                               : std::string(text);
}

/// Converts one trailer of either release. Stores the number of the epoch that it ends, if any.
void append_current_trailer(std::string& out, const Trailer& trailer, Seq& ended_epoch) {
  constexpr auto kRenamed = std::to_array<std::pair<std::string_view, TrailerKey>>({
      {"Folded", TrailerKey::kSquashed},
      {"Summary", TrailerKey::kAggregated},
      {"Life", TrailerKey::kDomainEvent},
      {"Changes", TrailerKey::kMissingChanges},
  });
  for (const auto& [name, key] : kRenamed) {
    if (trailer.name == name) return append_trailer(out, key, trailer.text);
  }
  if (trailer.name == "Previous-Epoch") ended_epoch = parse_integer<Seq>(trailer.text).value_or(0);
  if (trailer.name == "Previous-Epoch" || trailer.name == "Minutes-Since" ||
      trailer.name == "Rollup-Start")
    return append_trailer(out, TrailerKey::kMarker, kEpochMarker);
  if (trailer.key == TrailerKey::kDomain && trailer.text == "several")
    return append_trailer(out, trailer.key, "multiple");
  if (trailer.key == TrailerKey::kRequest) {
    RequestTrailer request = RequestTrailer::parse(trailer.text);
    // A quoted value can contain the placeholder's text, but not the arrow.
    const auto values = split_once(request.value, kValueArrow);
    const std::string value =
        values ? convert_value(values->first).append(kValueArrow) + convert_value(values->second)
               : convert_value(request.value);
    request.value = value;
    return append_trailer(out, trailer.key, request.format());
  }
  out.append(trailer.line) += '\n';
}

/// Returns the last record of the epoch that the ref "refs/epochs/SEQ" ends, or 0 for another ref.
/// An archive may append a time to the name.
Seq early_epoch_number(std::string_view name) noexcept {
  return consume_prefix(name, kEpochRefPrefix) ? consume_integer<Seq>(name).value_or(0) : 0;
}

}  // namespace

std::shared_ptr<const EarlyHistory> EarlyHistory::find(std::span<const GitRefName> refs,
                                                       std::string_view layout_version,
                                                       const ReadCommit& read) {
  const auto is_early = [](const GitRefName& ref) {
    return ref.name.starts_with(kConflictRefPrefix) || ref.name.ends_with(kRollupBranch) ||
           early_epoch_number(ref.name) != 0;
  };
  if (std::ranges::none_of(refs, is_early) && layout_version != kFirstLayoutVersion) return nullptr;
  auto history = std::make_shared<EarlyHistory>();
  for (const GitRefName& ref : refs) {
    const Seq number = early_epoch_number(ref.name);
    if (number == 0) continue;
    const std::string text = read(ref.target).value_or("");
    if (const auto end = store::parse_commit(text))
      history->epoch_ends_[{number, end->tree}] = ref.target;
  }
  history->link_failed_transactions(refs, read);
  return history;
}

void EarlyHistory::link_failed_transactions(std::span<const GitRefName> refs,
                                            const ReadCommit& read) {
  std::map<Seq, ObjectId> transactions;
  for (const GitRefName& ref : refs) {
    std::string_view name = ref.name;
    if (!consume_prefix(name, kConflictRefPrefix)) continue;
    if (const Seq seq = parse_integer<Seq>(name).value_or(0)) transactions[seq] = ref.target;
  }
  ObjectHasher hasher;
  const std::string daemon = format_daemon_identity("unknown");
  CommitFields fields{.tree = hasher.hash(ObjectType::kTree, ""),
                      .parents = {},
                      .author = daemon,
                      .committer = daemon,
                      .message = {}};
  const auto add = [&](std::span<const ObjectId> parents, const std::string& message) {
    fields.parents = parents;
    fields.message = message;
    std::string text;
    append_commit(text, fields);
    failed_head_ = hasher.hash(ObjectType::kCommit, text);
    links_[failed_head_] = std::move(text);
  };
  for (const auto& [seq, id] : transactions) {
    const std::string text = read(id).value_or("");
    const ParsedCommit transaction = store::parse_commit(text).value_or(ParsedCommit{});
    const std::int64_t time_us =
        time_trailer(transaction.message).value_or(transaction.author_time * kSecondUs);
    fields.committer_time = std::max(fields.committer_time, transaction.committer_time);
    if (links_.empty()) add({}, make_marker_message(kEpochMarker, seq - 1, time_us, {}));
    add(std::array{failed_head_, id}, make_failed_link_message(seq, time_us, {}));
  }
}

Result<std::string> EarlyHistory::read_commit(const ReadCommit& read, const ObjectId& id) const {
  if (const auto link = links_.find(id); link != links_.end()) return link->second;
  auto text = read(id);
  auto commit = text ? store::parse_commit(*text) : std::nullopt;
  if (!commit) return text;

  std::string_view rest = commit->message;
  std::string_view subject = consume_until(rest, '\n');
  std::string message;
  if (consume_prefix(subject, "empty tree at Seq ")) message.append(kResetTag) += "empty tree at #";
  message.append(subject) += "\n\n";
  Seq ended_epoch = 0;
  for (std::string_view lines = trailer_lines(commit->message); !lines.empty();)
    append_current_trailer(message, consume_trailer(lines), ended_epoch);

  if (const auto end = epoch_ends_.find({ended_epoch, commit->tree}); end != epoch_ends_.end())
    commit->parents = {end->second};
  const bool starts_failed =
      commit->parents.empty() && commit->tree == ObjectHasher().hash(ObjectType::kTree, "");
  if (starts_failed && !failed_head_.is_null()) commit->parents = {failed_head_};
  std::string converted;
  append_commit(converted, {.tree = commit->tree,
                            .parents = commit->parents,
                            .author = commit->author,
                            .author_time = commit->author_time,
                            .committer = format_daemon_identity(commit->host),
                            .committer_time = commit->committer_time,
                            .latest_time = commit->latest_time,
                            .message = message});
  return converted;
}

}  // namespace vxs::store::reader
