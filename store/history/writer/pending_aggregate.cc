#include "store/history/writer/pending_aggregate.hh"

#include <algorithm>
#include <utility>

#include "protocol/path.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/meta_file.hh"

namespace vxs::store {

PendingAggregate::Nodes::iterator PendingAggregate::nearest(std::string_view path) {
  while (!path.empty()) {
    // Find the greatest key that is at most `path`. If it is neither `path` nor an ancestor, any
    // ancestor with an entry lies within their common prefix, so retry with that prefix.
    auto it = nodes_.upper_bound(path);
    if (it == nodes_.begin()) break;
    const std::string_view key = (--it)->first;
    if (key == path || (key != "/" && protocol::is_below(path, key))) return it;
    const auto common =
        static_cast<std::size_t>(std::ranges::mismatch(key, path).in1 - key.begin());
    const std::size_t slash = path.rfind('/', common);
    if (slash == std::string_view::npos) break;
    path = path.substr(0, slash);
  }
  return nodes_.end();
}

bool PendingAggregate::extract_overlapping(std::span<const Change> changes,
                                           PendingAggregate& overlapping) {
  bool discarded = false;
  for (const Change& change : changes) {
    if (nodes_.empty()) break;
    if (change.kind == ChangeKind::kRemove) {
      const auto it = nodes_.find(change.path);
      const bool had_entry = it != nodes_.end();
      if (had_entry) nodes_.erase(it);
      discarded |= erase_descendants(change.path) || had_entry;
      continue;
    }
    for (auto it = nearest(change.path); it != nodes_.end(); it = nearest(change.path)) {
      overlapping.records_ += std::max<std::uint64_t>(1, it->second.writes);
      overlapping.nodes_.insert(nodes_.extract(it));
    }
  }
  overlapping.first_seq_ = first_seq_;
  overlapping.last_seq_ = last_seq_;
  if (nodes_.empty()) records_ = 0;
  return discarded;
}

void PendingAggregate::count_record(const CommitRecord& record) {
  if (records_++ == 0) first_seq_ = record.seq;
  created_count_ = 0;
  last_seq_ = record.seq;
}

void PendingAggregate::add(const CommitRecord& record, DomId payer, const Change& change,
                           std::string value) {
  if (empty()) first_us_ = record.time_us;
  const auto [it, is_new] = nodes_.try_emplace(std::string(change.path));
  Node& node = it->second;
  if (is_new) node.first_us = record.time_us;
  node.last_us = record.time_us;
  node.seq = record.seq;
  node.origin = record.origin;
  node.payer = payer;
  node.origin.command = node.origin.started_by = node.origin.host = {};
  if (change.perms) node.perms = perms_.intern(change.perms->entries());
  switch (change.kind) {
    case ChangeKind::kRemove:
      return remove(change.path, node);
    case ChangeKind::kSetPerms:
      return;
    case ChangeKind::kCreate:
      node.created = true;
      node.created_seq = record.seq;
      node.number = created_count_++;
      break;
    case ChangeKind::kWrite:
      node.written = !node.created;
      break;
  }
  ++node.writes;
  node.is_empty = change.value.empty();
  node.value = std::move(value);
}

void PendingAggregate::remove(std::string_view path, Node& node) {
  (void)erase_descendants(path);
  if (node.created && !node.removed) {  // the node never reached the history
    nodes_.erase(nodes_.find(path));
    return;
  }
  node.removed = true;
  node.created = node.written = false;
  node.perms = {};
}

bool PendingAggregate::erase_descendants(std::string_view path) {
  const std::string prefix = std::string(path) + '/';
  const auto first = nodes_.lower_bound(prefix);
  auto last = first;
  while (last != nodes_.end() && last->first.starts_with(prefix)) ++last;
  const bool any = first != last;
  nodes_.erase(first, last);
  return any;
}

void PendingAggregate::postpone(std::int64_t from_us, std::int64_t duration_us) noexcept {
  not_before_us_ = std::max(not_before_us_, from_us) + duration_us;
}

bool PendingAggregate::is_due(std::int64_t time_us, const HistoryQuota& quota) {
  // Do not let a clock that was set back extend the delay.
  if (is_set_back(checked_us_, time_us))
    not_before_us_ = time_us + std::max<std::int64_t>(not_before_us_ - checked_us_, 0);
  checked_us_ = time_us;
  if (empty()) return false;
  first_us_ = std::min(first_us_, time_us);
  not_before_us_ = std::min(not_before_us_, time_us + HistoryQuota::kDayUs);
  if (time_us < std::max(first_us_ + kDelayUs, not_before_us_)) return false;

  constexpr std::size_t kBytesPerNode = 128;
  std::size_t bytes = 0;
  for (const auto& [path, node] : nodes_) {
    if (node.created) bytes += kBytesPerNode + path.size() - path.rfind('/');
  }
  std::size_t guests = 0;
  for_each_guest([&guests](DomId, std::size_t) { ++guests; });
  const std::int64_t due_us = first_us_ + quota.refill_time_us(static_cast<double>(bytes), guests);
  if (time_us >= due_us) return true;
  not_before_us_ = time_us + kDelayUs;  // The estimate is too slow to repeat for each record.
  return false;
}

bool PendingAggregate::mark_stale(DomId payer, std::span<const Change> changes,
                                  const HistoryQuota& quota) {
  bool has_changed = false;
  for (const Change& change : changes) {
    if (contains(change.path)) has_changed |= stale_.add(payer, change.path);
  }
  if (!has_changed) return false;
  // Otherwise the list would grow with each reboot of a guest.
  stale_.erase_if([&](const StalePaths::Entry& entry) {
    const auto next = nodes_.lower_bound(entry.path);
    return !quota.is_over_quota(entry.guest) &&
           (next == nodes_.end() || !next->first.starts_with(entry.path));
  });
  return true;
}

std::vector<PendingAggregate::NetChange> PendingAggregate::net_changes() const {
  std::vector<NetChange> changes;
  std::vector<const std::pair<const std::string, Node>*> created;
  const auto add = [&changes](ChangeKind kind, const auto& entry, Seq seq) {
    const auto& [path, node] = entry;
    Change change{.kind = kind, .path = path, .value = {}, .perms = {}};
    if (kind == ChangeKind::kCreate || kind == ChangeKind::kSetPerms) change.perms = node.perms;
    if (kind != ChangeKind::kRemove && !node.is_empty) change.value = kOmitted;
    changes.push_back({std::move(change), seq, node.number});
  };
  for (const auto& entry : nodes_) {
    if (entry.second.removed) add(ChangeKind::kRemove, entry, entry.second.seq);
    if (entry.second.created) created.push_back(&entry);
  }
  std::ranges::sort(created, {}, [](const auto* entry) {
    return std::pair(entry->second.created_seq, entry->second.number);
  });
  for (const auto* entry : created) add(ChangeKind::kCreate, *entry, entry->second.created_seq);
  for (const auto& entry : nodes_) {
    if (entry.second.created) continue;
    if (entry.second.written) add(ChangeKind::kWrite, entry, entry.second.seq);
    if (entry.second.perms) add(ChangeKind::kSetPerms, entry, entry.second.seq);
  }
  return changes;
}

void PendingAggregate::for_each_guest(
    const std::function<void(DomId domid, std::size_t nodes)>& visit) const {
  std::map<DomId, std::size_t> guests;
  for (const auto& [path, node] : nodes_) ++guests[node.payer];
  for (const auto& [domid, nodes] : guests) visit(domid, nodes);
}

std::optional<DomId> PendingAggregate::sole_author() const noexcept {
  std::optional<DomId> author;
  for (const auto& [path, node] : nodes_) {
    if (node.origin.domid != node.payer || node.payer != author.value_or(node.payer)) {
      return std::nullopt;
    }
    author = node.payer;
  }
  return author;
}

std::string PendingAggregate::message(Seq after_seq, std::int64_t time_us,
                                      std::string_view boot_id) const {
  std::vector<FormattedChange> all_changes;
  std::string lines;
  std::size_t listed_count = 0;
  struct Unlisted {
    const Node* last = nullptr;
    std::size_t count = 0;
  };
  std::map<DomId, Unlisted> guests;  // the nodes of each guest that are not listed
  for (const auto& [path, node] : nodes_) {
    all_changes.push_back({.path = path, .value = {}});
    Unlisted& unlisted = guests[node.origin.domid];
    if (listed_count < kMaxRequests && lines.size() + path.size() <= kMaxRequestBytes) {
      append_lines(lines, path, node);
      ++listed_count;
      continue;
    }
    if (unlisted.last == nullptr || unlisted.last->seq < node.seq) unlisted.last = &node;
    ++unlisted.count;
  }
  for (const auto& [domid, unlisted] : guests) {
    if (unlisted.count == 0) continue;
    MessageParts parts;
    parts.seq = unlisted.last->seq;
    parts.origin = unlisted.last->origin;
    parts.time_us = unlisted.last->last_us;
    append_record_lines(lines, parts);
    append_more_requests(lines, unlisted.count);
  }
  MessageParts first;
  first.origin.domid = guests.begin()->first;
  first.changes = all_changes;
  first.is_unconfirmed = true;
  first.boot_id = boot_id;
  return make_aggregate_message({.first = first,
                                 .after_seq = after_seq,
                                 .first_seq = first_seq_,
                                 .last_seq = last_seq_,
                                 .last_us = time_us,
                                 .count = records_,
                                 .single_domain = sole_author().has_value(),
                                 .lines = lines});
}

void PendingAggregate::append_lines(std::string& out, std::string_view path,
                                    const Node& node) const {
  std::vector<FormattedChange> changes;
  if (node.removed) changes.push_back({.kind = ChangeKind::kRemove, .path = path, .value = {}});
  if (node.created || node.written) {
    FormattedChange& change = changes.emplace_back();
    change.kind = node.created ? ChangeKind::kCreate : ChangeKind::kWrite;
    change.path = path;
    change.value = node.value;
    append_repeat_count(change.value, node.writes);
  }
  if (node.perms && !node.created) {
    FormattedChange& change = changes.emplace_back();
    change.kind = ChangeKind::kSetPerms;
    change.path = path;
    change.value = format_permissions(node.perms->entries());
  }
  MessageParts parts;
  parts.seq = node.seq;
  parts.origin = node.origin;
  parts.changes = changes;
  parts.time_us = node.last_us;
  parts.since_us = node.first_us;
  append_record_lines(out, parts);
}

void PendingAggregate::clear() {
  nodes_.clear();
  stale_ = {};
  created_count_ = records_ = 0;
}

}  // namespace vxs::store
