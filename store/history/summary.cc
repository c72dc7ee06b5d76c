#include "store/history/summary.hh"

#include <algorithm>
#include <utility>

#include "store/history/guest_share.hh"
#include "store/history/meta_text.hh"

namespace vxs::store {
namespace {

bool is_inside(std::string_view path, std::string_view above) noexcept {
  return path.size() > above.size() && path[above.size()] == '/' && path.starts_with(above);
}

}  // namespace

Summary::Nodes::iterator Summary::nearest(std::string_view path) {
  while (!path.empty()) {
    // The greatest key <= `path` shares at least as long a prefix with it as any ancestor's key
    // does.
    auto at = nodes_.upper_bound(path);
    if (at == nodes_.begin()) break;
    const std::string_view key = (--at)->first;
    if (key == path || is_inside(path, key)) return at;
    const auto same = static_cast<std::size_t>(std::ranges::mismatch(key, path).in1 - key.begin());
    const std::size_t slash = path.rfind('/', same);
    if (slash == std::string_view::npos) break;
    path = path.substr(0, slash);
  }
  return nodes_.end();
}

bool Summary::make_way(std::span<const Change> changes, Summary& touched) {
  bool forgot = false;
  for (const Change& change : changes) {
    if (nodes_.empty()) break;
    if (change.kind == ChangeKind::kRemove) {
      const auto at = nodes_.find(change.path);
      const bool is_known = at != nodes_.end();
      if (is_known) nodes_.erase(at);
      forgot |= forget_below(change.path) || is_known;
      continue;
    }
    for (auto at = nearest(change.path); at != nodes_.end(); at = nearest(change.path)) {
      touched.last_us_ = std::max(touched.last_us_, at->second.last_us);
      touched.records_ += std::max<std::uint64_t>(1, at->second.writes);
      touched.nodes_.insert(nodes_.extract(at));
    }
  }
  touched.first_seq_ = first_seq_;
  touched.last_seq_ = last_seq_;
  if (nodes_.empty()) clear();
  return forgot;
}

void Summary::count(const CommitRecord& record) {
  if (records_++ == 0) first_seq_ = record.seq;
  created_ = 0;
  last_seq_ = record.seq;
  last_us_ = record.time_us;
}

void Summary::add(const CommitRecord& record, const Change& change, std::string value) {
  if (nodes_.empty()) first_us_ = record.time_us;
  const auto [at, is_new] = nodes_.try_emplace(std::string(change.path));
  Node& node = at->second;
  if (is_new) node.first_us = record.time_us;
  node.last_us = record.time_us;
  node.seq = record.seq;
  node.origin = record.origin;
  node.origin.command = node.origin.started_by = {};
  if (change.perms) node.perms = perms_.intern(change.perms->entries());
  switch (change.kind) {
    case ChangeKind::kRemove:
      return remove(change.path, node);
    case ChangeKind::kSetPerms:
      return;
    case ChangeKind::kCreate:
      node.created = true;
      node.created_seq = record.seq;
      node.number = created_++;
      break;
    case ChangeKind::kWrite:
      node.written = !node.created;
      break;
  }
  ++node.writes;
  node.is_empty = change.value.empty();
  node.value = std::move(value);
}

void Summary::remove(std::string_view path, Node& node) {
  (void)forget_below(path);
  if (node.created && !node.removed) {  // the node never reached the history
    nodes_.erase(nodes_.find(path));
    return;
  }
  node.removed = true;
  node.created = node.written = false;
  node.perms = {};
}

bool Summary::forget_below(std::string_view path) {
  const std::string below = std::string(path) + '/';
  const auto first = nodes_.lower_bound(below);
  auto last = first;
  while (last != nodes_.end() && last->first.starts_with(below)) ++last;
  const bool any = first != last;
  nodes_.erase(first, last);
  return any;
}

void Summary::wait(std::int64_t from_us, std::int64_t duration_us) noexcept {
  not_before_us_ = std::max(not_before_us_, from_us) + duration_us;
}

bool Summary::is_due(std::int64_t time_us) noexcept {
  if (nodes_.empty()) return false;
  // Do not let a clock that was set back extend the delay.
  first_us_ = std::min(first_us_, time_us);
  not_before_us_ = std::min(not_before_us_, time_us + GuestShare::kDayUs);
  return time_us >= std::max(first_us_ + kWaitUs, not_before_us_);
}

std::vector<Summary::Step> Summary::steps() const {
  std::vector<Step> steps;
  std::vector<const std::pair<const std::string, Node>*> created;
  const auto add = [&steps](ChangeKind kind, const auto& entry, Seq seq) {
    const auto& [path, node] = entry;
    Change change{.kind = kind, .path = path, .value = {}, .perms = {}};
    if (kind == ChangeKind::kCreate || kind == ChangeKind::kSetPerms) change.perms = node.perms;
    if (kind != ChangeKind::kRemove && !node.is_empty) change.value = kLeftOut;
    steps.push_back({std::move(change), seq, node.number});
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
  return steps;
}

void Summary::for_each_guest(
    const std::function<void(DomId domid, std::size_t nodes)>& visit) const {
  std::map<DomId, std::size_t> guests;
  for (const auto& [path, node] : nodes_) ++guests[node.origin.domid];
  for (const auto& [domid, nodes] : guests) visit(domid, nodes);
}

std::string Summary::message(Seq after_seq, std::string_view boot_id) const {
  std::vector<ShownChange> all;
  std::string lines;
  std::size_t shown = 0;
  struct Rest {
    const Node* last = nullptr;
    std::size_t count = 0;
  };
  std::map<DomId, Rest> guests;  // the nodes of each guest that are not listed
  for (const auto& [path, node] : nodes_) {
    all.push_back({.path = path, .value = {}});
    Rest& rest = guests[node.origin.domid];
    if (shown < kMaxRequests && lines.size() + path.size() <= kMaxRequestBytes) {
      append_lines(lines, path, node);
      ++shown;
      continue;
    }
    if (rest.last == nullptr || rest.last->seq < node.seq) rest.last = &node;
    ++rest.count;
  }
  for (const auto& [domid, rest] : guests) {
    if (rest.count == 0) continue;
    MessageParts parts;
    parts.seq = rest.last->seq;
    parts.origin = rest.last->origin;
    parts.time_us = rest.last->last_us;
    append_record_lines(lines, parts);
    append_more_requests(lines, rest.count);
  }
  MessageParts first;
  first.origin.domid = guests.begin()->first;
  first.changes = all;
  first.boot_id = boot_id;
  return make_summary_message({.first = first,
                               .after_seq = after_seq,
                               .first_seq = first_seq_,
                               .last_seq = last_seq_,
                               .last_us = last_us_,
                               .count = records_,
                               .one_domain = guests.size() == 1,
                               .lines = lines});
}

void Summary::append_lines(std::string& out, std::string_view path, const Node& node) const {
  std::vector<ShownChange> changes;
  if (node.removed) changes.push_back({.kind = ChangeKind::kRemove, .path = path, .value = {}});
  if (node.created || node.written) {
    ShownChange& change = changes.emplace_back();
    change.kind = node.created ? ChangeKind::kCreate : ChangeKind::kWrite;
    change.path = path;
    change.value = node.value;
    if (node.writes > 1) change.value += " ×" + std::to_string(node.writes);
  }
  if (node.perms && !node.created) {
    ShownChange& change = changes.emplace_back();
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

void Summary::clear() {
  nodes_.clear();
  created_ = records_ = 0;
  last_us_ = 0;
}

}  // namespace vxs::store
