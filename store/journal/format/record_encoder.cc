#include <algorithm>

#include "store/journal/format/record_codec.hh"
#include "store/journal/format/state_codec.hh"
#include "store/journal/format/wire_fields.hh"

namespace vxs::store {
namespace {

using namespace wire;

// Up to this many permission lists per record are searched linearly. More use a hash table.
constexpr std::size_t kMaxListsForLinearSearch = 16;
// If the lists have at most this many entries in total, domains are not deduplicated, because the
// lookup would cost more than it saves.
constexpr std::size_t kMaxEntriesWithoutDedup = 4;

std::size_t origin_size(const Origin& origin) noexcept {
  return number_size(origin.domid) + number_size(origin.incarnation) +
         number_size(origin.connection) + number_size(sign_extend(origin.pid)) +
         number_size(origin.uid) + bytes_size(origin.command) + number_size(origin.ordinal) +
         bytes_size(origin.started_by) + number_size(origin.first_seq);
}

char* put_origin(char* out, const Origin& origin, std::size_t size) noexcept {
  out = put_header(out, 2, size);
  out = put_number(out, 1, origin.domid);
  out = put_number(out, 2, origin.incarnation);
  out = put_number(out, 3, origin.connection);
  out = put_number(out, 4, sign_extend(origin.pid));
  out = put_number(out, 5, origin.uid);
  out = put_bytes(out, 6, origin.command);
  out = put_number(out, 7, origin.ordinal);
  out = put_bytes(out, 8, origin.started_by);
  return put_number(out, 9, origin.first_seq);
}

/// Returns the length of the common prefix of the two paths, or 0 if it is too short to be worth
/// the two bytes needed to encode it.
std::uint32_t shared_prefix_length(std::string_view previous_path, std::string_view path) noexcept {
  constexpr std::size_t kMaxPrefixLength = 127;
  const std::size_t max_length = std::min({previous_path.size(), path.size(), kMaxPrefixLength});
  const auto end = previous_path.begin() + static_cast<std::ptrdiff_t>(max_length);
  const auto prefix_length =
      std::mismatch(previous_path.begin(), end, path.begin()).first - previous_path.begin();
  return prefix_length > 2 ? static_cast<std::uint32_t>(prefix_length) : 0;
}

bool has_value(ChangeKind kind) noexcept {
  return kind == ChangeKind::kCreate || kind == ChangeKind::kWrite;
}
bool has_perms(ChangeKind kind) noexcept {
  return kind == ChangeKind::kCreate || kind == ChangeKind::kSetPerms;
}

// Returns true if `change` implicitly applies the same operation as `next` to the parent of
// `next`'s node. Such changes are encoded only as a count.
bool is_implied_by(const Change& change, const Change& next) noexcept {
  if (!change.implicit || change.kind != next.kind || !has_perms(change.kind) ||
      change.perms != next.perms || (has_value(change.kind) && !change.value.empty())) {
    return false;
  }
  return next.path.rfind('/') == change.path.size() &&
         (next.path.data() == change.path.data() || next.path.starts_with(change.path));
}

std::size_t change_size(const Change& change, std::uint32_t list, std::uint32_t ancestors,
                        std::uint32_t prefix_length) noexcept {
  return 2 + (change.implicit ? 2U : 0U) + bytes_size(change.path.substr(prefix_length)) +
         (has_value(change.kind) ? bytes_size(change.value) : 0) + number_size(list) +
         number_size(ancestors) + number_size(prefix_length);
}

}  // namespace

RecordType RecordEncoder::type_of(const Record& record) noexcept {
  if (std::holds_alternative<CommitRecord>(record)) return RecordType::kCommit;
  if (std::holds_alternative<ConflictRecord>(record)) return RecordType::kConflict;
  if (const auto* state = std::get_if<StateRecord>(&record)) return type_of_change(state->change);
  return RecordType::kStart;
}

std::uint32_t RecordEncoder::list_number(const PermSet* set) {
  const std::size_t count = lists_.size();
  if (count <= kMaxListsForLinearSearch) {
    for (std::size_t i = count; i > 0; --i) {
      if (lists_[i - 1] == set) return static_cast<std::uint32_t>(i);
    }
  } else {
    while (list_index_.size() < count)
      list_index_.emplace(lists_[list_index_.size()], list_index_.size() + 1);
    const auto found = list_index_.find(set);
    if (found != list_index_.end()) return found->second;
  }
  lists_.push_back(set);
  return static_cast<std::uint32_t>(count + 1);
}

bool RecordEncoder::measure_changes(std::span<const Change> changes, std::size_t& size) {
  lists_.clear();
  if (!list_index_.empty()) list_index_.clear();
  encoded_changes_.clear();
  std::uint32_t ancestors = 0;
  for (std::size_t i = 0; i < changes.size(); ++i) {
    const Change& change = changes[i];
    if (change.path.empty() || change.kind < ChangeKind::kCreate ||
        change.kind > ChangeKind::kSetPerms) {
      return false;
    }
    std::uint32_t list = 0;
    if (has_perms(change.kind)) {
      if (!change.perms || change.perms->entries().empty()) return false;
      if (i + 1 < changes.size() && is_implied_by(change, changes[i + 1])) {
        ++ancestors;
        continue;
      }
      list = list_number(change.perms.get());
    }
    const std::uint32_t prefix_length =
        encoded_changes_.empty()
            ? 0
            : shared_prefix_length(encoded_changes_.back().change->path, change.path);
    encoded_changes_.push_back({&change, list, ancestors, prefix_length});
    size += message_size(change_size(change, list, ancestors, prefix_length));
    ancestors = 0;
  }
  size += measure_lists();
  return true;
}

std::size_t RecordEncoder::measure_lists() {
  list_bytes_.clear();
  list_ends_.clear();
  if (!domains_.empty()) domains_.clear();
  std::size_t entries = 0;
  for (const PermSet* set : lists_) entries += set->entries().size();
  const bool deduplicate = entries > kMaxEntriesWithoutDedup;
  std::uint32_t count = 0;
  std::size_t size = 0;
  const auto put = [this](std::uint64_t number) {
    char bytes[kMaxVarintBytes];
    list_bytes_.append(bytes, put_varint(bytes, number));
  };
  for (const PermSet* set : lists_) {
    const std::size_t begin = list_bytes_.size();
    for (const auto& entry : set->entries()) {
      std::uint32_t domain_number = count;
      if (deduplicate)
        domain_number = domains_.try_emplace({entry.domid, entry.incarnation}, count).first->second;
      put(std::uint64_t{domain_number} << 2 | static_cast<std::uint8_t>(entry.access));
      if (domain_number != count) continue;
      ++count;
      put(entry.domid);
      put(entry.incarnation + 1);  // kIncarnationStale wraps around to 0.
    }
    list_ends_.push_back(list_bytes_.size());
    size += message_size(message_size(list_bytes_.size() - begin));
  }
  return size;
}

char* RecordEncoder::write_changes(char* out) const {
  std::size_t begin = 0;
  for (const std::size_t end : list_ends_) {
    const auto entries = std::string_view(list_bytes_).substr(begin, end - begin);
    out = put_header(out, 6, message_size(entries.size()));
    out = put_bytes(out, 3, entries);
    begin = end;
  }
  for (const auto& [change, list, ancestors, prefix_length] : encoded_changes_) {
    out = put_header(out, 7, change_size(*change, list, ancestors, prefix_length));
    out = put_number(out, 1, static_cast<std::uint8_t>(change->kind));
    if (change->implicit) out = put_number(out, 2, 1);
    out = put_bytes(out, 3, change->path.substr(prefix_length));
    if (has_value(change->kind)) out = put_bytes(out, 4, change->value);
    out = put_number(out, 5, list);
    out = put_number(out, 6, ancestors);
    out = put_number(out, 7, prefix_length);
  }
  return out;
}

bool RecordEncoder::measure(const Record& record, std::size_t& size) {
  size = 0;
  if (const auto* commit = std::get_if<CommitRecord>(&record)) {
    if (commit->kind < CommitKind::kSingle || commit->kind > CommitKind::kDaemon) return false;
    origin_size_ = origin_size(commit->origin);
    size = number_size(zigzag(commit->time_us)) + message_size(origin_size_) + 2 +
           number_size(commit->tx_id) + number_size(commit->base_seq) + bytes_size(commit->note);
    return measure_changes(commit->changes, size);
  }
  if (const auto* conflict = std::get_if<ConflictRecord>(&record)) {
    origin_size_ = origin_size(conflict->origin);
    size = number_size(zigzag(conflict->time_us)) + message_size(origin_size_) +
           number_size(conflict->tx_id) + number_size(conflict->base_seq) +
           bytes_size(conflict->path) + number_size(conflict->blocking_seq) +
           number_size(conflict->blocking_domid) + bytes_size(conflict->request);
    return measure_changes(conflict->changes, size);
  }
  if (const auto* state = std::get_if<StateRecord>(&record)) {
    return measure_state(*state, size);
  }
  const auto& start = std::get<StartRecord>(record);
  size = number_size(zigzag(start.time_us)) + bytes_size(start.boot_id) +
         number_size(start.incarnation) + bytes_size(start.version) +
         number_size(start.history.disabled) + number_size(start.history.seq);
  return true;
}

void RecordEncoder::write(const Record& record, char* out) const {
  if (const auto* commit = std::get_if<CommitRecord>(&record)) {
    out = put_number(out, 1, zigzag(commit->time_us));
    out = put_origin(out, commit->origin, origin_size_);
    out = put_number(out, 3, static_cast<std::uint8_t>(commit->kind));
    out = put_number(out, 4, commit->tx_id);
    out = put_number(out, 5, commit->base_seq);
    out = write_changes(out);
    put_bytes(out, 8, commit->note);
  } else if (const auto* conflict = std::get_if<ConflictRecord>(&record)) {
    out = put_number(out, 1, zigzag(conflict->time_us));
    out = put_origin(out, conflict->origin, origin_size_);
    out = put_number(out, 4, conflict->tx_id);
    out = put_number(out, 5, conflict->base_seq);
    out = write_changes(out);
    out = put_bytes(out, 8, conflict->path);
    out = put_number(out, 9, conflict->blocking_seq);
    out = put_number(out, 10, conflict->blocking_domid);
    put_bytes(out, 11, conflict->request);
  } else if (const auto* state = std::get_if<StateRecord>(&record)) {
    write_state(*state, out);
  } else {
    const auto& start = std::get<StartRecord>(record);
    out = put_number(out, 1, zigzag(start.time_us));
    out = put_bytes(out, 2, start.boot_id);
    out = put_number(out, 3, start.incarnation);
    out = put_bytes(out, 4, start.version);
    out = put_number(out, 5, start.history.disabled);
    put_number(out, 6, start.history.seq);
  }
}

}  // namespace vxs::store
