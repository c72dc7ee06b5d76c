// Each part of a record has a to_message() and a from_message(). Both return false for a value that
// is not allowed in a journal.
//
// Messages are reused without Clear(), so to_message() must set or clear every field. It assigns
// strings through mutable_*(), because set_*() would allocate a temporary.
#include "store/journal/format/record_codec.hh"

#include <algorithm>
#include <array>
#include <map>
#include <memory_resource>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <type_traits>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>

#include "protocol/permissions.hh"
#include "record.pb.h"
#include "store/state/state_change.hh"
#include "store/tree/change.hh"

namespace vxs::store {
namespace {

using google::protobuf::MessageLite;
using google::protobuf::RepeatedPtrField;

/// The message type and the RecordType of each kind of record.
template <typename MessageT, pb::RecordType kRecordType>
struct EncodedAs {
  using Message = MessageT;
  static constexpr std::uint16_t kType = kRecordType;
};
template <typename T>
struct Encoding;
// clang-format off
template <> struct Encoding<CommitRecord> : EncodedAs<pb::Commit, pb::RECORD_TYPE_COMMIT> {};
template <> struct Encoding<AttemptRecord> : EncodedAs<pb::Attempt, pb::RECORD_TYPE_ATTEMPT> {};
template <> struct Encoding<StartRecord> : EncodedAs<pb::Start, pb::RECORD_TYPE_START> {};
template <> struct Encoding<WatchAdded> : EncodedAs<pb::WatchAdded, pb::RECORD_TYPE_WATCH_ADDED> {};
template <> struct Encoding<WatchRemoved>
    : EncodedAs<pb::WatchRemoved, pb::RECORD_TYPE_WATCH_REMOVED> {};
template <> struct Encoding<ConnectionReset>
    : EncodedAs<pb::ConnectionReset, pb::RECORD_TYPE_CONNECTION_RESET> {};
template <> struct Encoding<DomainDiscovered>
    : EncodedAs<pb::DomainDiscovered, pb::RECORD_TYPE_DOMAIN_KNOWN> {};
template <> struct Encoding<DomainIntroduced>
    : EncodedAs<pb::DomainIntroduced, pb::RECORD_TYPE_DOMAIN_INTRODUCED> {};
template <> struct Encoding<DomainRemoved>
    : EncodedAs<pb::DomainRemoved, pb::RECORD_TYPE_DOMAIN_GONE> {};
template <> struct Encoding<DomainShutdown>
    : EncodedAs<pb::DomainShutdown, pb::RECORD_TYPE_DOMAIN_SHUTDOWN> {};
template <> struct Encoding<DomainTarget>
    : EncodedAs<pb::DomainTarget, pb::RECORD_TYPE_DOMAIN_TARGET> {};
template <> struct Encoding<DomainFeatures>
    : EncodedAs<pb::DomainFeatures, pb::RECORD_TYPE_DOMAIN_FEATURES> {};
template <> struct Encoding<QuotaSet> : EncodedAs<pb::QuotaSet, pb::RECORD_TYPE_QUOTA_SET> {};
template <> struct Encoding<RequestRefused>
    : EncodedAs<pb::RequestRefused, pb::RECORD_TYPE_REQUEST_REFUSED> {};
// clang-format on

/// One reusable message for each kind of record.
class Messages {
 public:
  template <typename T>
  [[nodiscard]] auto& of() noexcept {
    return std::get<typename Encoding<T>::Message>(messages_);
  }

  /// Returns true if the messages should be discarded after a payload of `payload_bytes`. A message
  /// keeps its sub-messages and strings for reuse, so these limits bound the retained memory.
  [[nodiscard]] bool too_large_to_keep(std::size_t payload_bytes) noexcept {
    constexpr std::size_t kMaxKeptPayloadBytes = std::size_t{64} << 10;
    constexpr int kMaxKeptElements = 256;
    const pb::Commit& commit = of<CommitRecord>();
    const pb::Attempt& attempt = of<AttemptRecord>();
    return payload_bytes > kMaxKeptPayloadBytes ||
           std::max({commit.changes_size(), commit.perm_lists_size(), attempt.changes_size(),
                     attempt.perm_lists_size()}) > kMaxKeptElements;
  }

 private:
  std::tuple<pb::Commit, pb::Attempt, pb::Start, pb::WatchAdded, pb::WatchRemoved,
             pb::ConnectionReset, pb::DomainDiscovered, pb::DomainIntroduced, pb::DomainRemoved,
             pb::DomainShutdown, pb::DomainTarget, pb::DomainFeatures, pb::QuotaSet,
             pb::RequestRefused>
      messages_;
};

/// Stores `value` in `out`, or returns false if it is out of range.
template <typename Integer>
bool narrow(std::uint64_t value, Integer& out) noexcept {
  out = static_cast<Integer>(value);
  return std::in_range<Integer>(value);
}

/// Like narrow(), for CommitKind and ChangeKind, whose values run from 1 to `last`.
template <typename Kind>
bool narrow_kind(std::uint64_t value, Kind last, Kind& out) noexcept {
  out = static_cast<Kind>(value);
  return value >= 1 && value <= static_cast<std::uint64_t>(last);
}

// State changes. Their common fields are handled by the encoder and the decoder.

using DomainHandle = std::array<std::uint8_t, 16>;

void set_handle(const DomainHandle& handle, auto& out) {
  out.clear_handle();
  if (handle == DomainHandle{}) return;
  out.mutable_handle()->assign(reinterpret_cast<const char*>(handle.data()), handle.size());
}
bool get_handle(const auto& in, DomainHandle& handle) noexcept {
  if (!in.has_handle()) return true;
  if (in.handle().size() != handle.size()) return false;
  std::ranges::copy(in.handle(), handle.begin());
  return true;
}

bool to_message(const WatchAdded& in, pb::WatchAdded& out) {
  out.set_connection(in.connection);
  out.mutable_path()->assign(in.path);
  out.mutable_token()->assign(in.token);
  out.clear_depth();
  if (in.depth) out.set_depth(*in.depth);
  out.set_relative(in.relative);
  return is_watch_path(in.path);
}
bool from_message(const pb::WatchAdded& in, WatchAdded& out) {
  out.connection = in.connection();
  out.path = in.path();
  out.token = in.token();
  out.relative = in.relative();
  return is_watch_path(out.path) && (!in.has_depth() || narrow(in.depth(), out.depth.emplace()));
}

bool to_message(const WatchRemoved& in, pb::WatchRemoved& out) {
  out.set_connection(in.connection);
  out.mutable_path()->assign(in.path);
  out.mutable_token()->assign(in.token);
  return is_watch_path(in.path);
}
bool from_message(const pb::WatchRemoved& in, WatchRemoved& out) {
  out.connection = in.connection();
  out.path = in.path();
  out.token = in.token();
  return is_watch_path(out.path);
}

bool to_message(const ConnectionReset& in, pb::ConnectionReset& out) {
  out.set_connection(in.connection);
  out.set_frozen(in.ring_disabled);
  out.set_until_enabled(in.until_enabled);
  return true;
}
bool from_message(const pb::ConnectionReset& in, ConnectionReset& out) {
  out.connection = in.connection();
  out.ring_disabled = in.frozen();
  out.until_enabled = in.until_enabled();
  return true;
}

bool to_message(const DomainDiscovered& in, pb::DomainDiscovered& out) {
  out.set_domid(in.domid);
  out.set_incarnation(in.incarnation);
  set_handle(in.handle, out);
  out.set_unique_id(in.unique_id);
  return true;
}
bool from_message(const pb::DomainDiscovered& in, DomainDiscovered& out) {
  out.incarnation = in.incarnation();
  out.unique_id = in.unique_id();
  return narrow(in.domid(), out.domid) && get_handle(in, out.handle);
}

bool to_message(const DomainIntroduced& in, pb::DomainIntroduced& out) {
  out.set_domid(in.domid);
  out.set_incarnation(in.incarnation);
  out.set_connection(in.connection);
  out.set_gfn(in.gfn);
  out.set_remote_port(in.remote_port);
  set_handle(in.handle, out);
  return true;
}
bool from_message(const pb::DomainIntroduced& in, DomainIntroduced& out) {
  out.incarnation = in.incarnation();
  out.connection = in.connection();
  out.gfn = in.gfn();
  return narrow(in.domid(), out.domid) && narrow(in.remote_port(), out.remote_port) &&
         get_handle(in, out.handle);
}

bool to_message(const DomainRemoved& in, pb::DomainRemoved& out) {
  out.set_domid(in.domid);
  return true;
}
bool from_message(const pb::DomainRemoved& in, DomainRemoved& out) {
  return narrow(in.domid(), out.domid);
}

bool to_message(const DomainShutdown& in, pb::DomainShutdown& out) {
  out.set_domid(in.domid);
  out.set_seen(in.seen);
  out.clear_reason();
  if (in.reason) out.set_reason(*in.reason);
  return true;
}
bool from_message(const pb::DomainShutdown& in, DomainShutdown& out) {
  out.seen = in.seen();
  return narrow(in.domid(), out.domid) &&
         (!in.has_reason() || narrow(in.reason(), out.reason.emplace()));
}

bool to_message(const DomainTarget& in, pb::DomainTarget& out) {
  out.set_domid(in.domid);
  out.set_target(in.target);
  return true;
}
bool from_message(const pb::DomainTarget& in, DomainTarget& out) {
  return narrow(in.domid(), out.domid) && narrow(in.target(), out.target);
}

bool to_message(const DomainFeatures& in, pb::DomainFeatures& out) {
  out.set_domid(in.domid);
  out.set_features(in.features);
  return true;
}
bool from_message(const pb::DomainFeatures& in, DomainFeatures& out) {
  return narrow(in.domid(), out.domid) && narrow(in.features(), out.features);
}

bool to_message(const QuotaSet& in, pb::QuotaSet& out) {
  out.clear_domid();
  if (in.domid) out.set_domid(*in.domid);
  out.mutable_name()->assign(in.name);
  out.set_value(in.value);
  out.set_configured(in.configured);
  return !in.name.empty();
}
bool from_message(const pb::QuotaSet& in, QuotaSet& out) {
  out.name = in.name();
  out.configured = in.configured();
  return !out.name.empty() && narrow(in.value(), out.value) &&
         (!in.has_domid() || narrow(in.domid(), out.domid.emplace()));
}

bool is_complete(const RequestRefused& refusal) noexcept {
  return !refusal.request.empty() && !refusal.error.empty() && refusal.count != 0;
}
bool to_message(const RequestRefused& in, pb::RequestRefused& out) {
  out.set_domid(in.domid);
  out.set_incarnation(in.incarnation);
  out.mutable_request()->assign(in.request);
  out.mutable_error()->assign(in.error);
  out.mutable_path()->assign(in.path);
  out.mutable_quota()->assign(in.quota);
  out.set_limit(in.limit);
  out.set_count(in.count);
  return is_complete(in);
}
bool from_message(const pb::RequestRefused& in, RequestRefused& out) {
  out.incarnation = in.incarnation();
  out.request = in.request();
  out.error = in.error();
  out.path = in.path();
  out.quota = in.quota();
  out.count = in.count();
  return narrow(in.domid(), out.domid) && narrow(in.limit(), out.limit) && is_complete(out);
}

// Starts, commits and attempts. Their changes and transaction details are packed separately.

std::uint64_t error_number(std::optional<protocol::ErrorCode> error) noexcept {
  return error ? static_cast<std::uint64_t>(*error) + 1 : 0;
}
bool narrow_error(std::uint64_t number, protocol::ErrorCode& out) noexcept {
  out = static_cast<protocol::ErrorCode>(number - 1);
  return number >= 1 && number <= error_number(protocol::ErrorCode::kPerm);
}

bool to_message(const StartRecord& in, pb::Start& out) {
  out.set_time_us(in.time_us);
  out.mutable_boot_id()->assign(in.boot_id);
  out.set_incarnation(in.incarnation);
  out.mutable_version()->assign(in.version);
  out.set_history_off(in.history.disabled);
  out.set_history_seq(in.history.seq);
  return true;
}
bool from_message(const pb::Start& in, StartRecord& out) {
  out.time_us = in.time_us();
  out.boot_id = in.boot_id();
  out.incarnation = in.incarnation();
  out.version = in.version();
  out.history = {.disabled = in.history_off(), .seq = in.history_seq()};
  return true;
}

bool to_message(const Origin& in, pb::Origin& out) {
  out.set_domid(in.domid);
  out.set_incarnation(in.incarnation);
  out.set_connection(in.connection);
  out.set_pid(in.pid);
  out.set_uid(in.uid);
  if (out.command() != in.command) out.mutable_command()->assign(in.command);
  out.set_ordinal(in.ordinal);
  if (out.started_by() != in.started_by) out.mutable_started_by()->assign(in.started_by);
  out.set_first_seq(in.first_seq);
  if (!in.host.empty() || !out.host().empty()) out.mutable_host()->assign(in.host);
  return true;
}
bool from_message(const pb::Origin& in, Origin& out) {
  out.incarnation = in.incarnation();
  out.connection = in.connection();
  out.pid = in.pid();
  out.uid = in.uid();
  out.command = in.command();
  out.ordinal = in.ordinal();
  out.started_by = in.started_by();
  out.first_seq = in.first_seq();
  out.host = in.host();
  return narrow(in.domid(), out.domid);
}

bool to_message(const CommitRecord& in, pb::Commit& out) {
  out.set_time_us(in.time_us);
  out.set_kind(static_cast<std::uint64_t>(in.kind));
  out.set_tx_id(in.tx_id);
  out.set_base_seq(in.base_seq);
  if (out.note() != in.note) out.mutable_note()->assign(in.note);
  return in.kind >= CommitKind::kSingle && in.kind <= CommitKind::kDaemon &&
         to_message(in.origin, *out.mutable_origin());
}
bool from_message(const pb::Commit& in, CommitRecord& out) {
  out.time_us = in.time_us();
  out.tx_id = in.tx_id();
  out.base_seq = in.base_seq();
  out.note = in.note();
  return narrow_kind(in.kind(), CommitKind::kDaemon, out.kind) &&
         from_message(in.origin(), out.origin);
}

bool to_message(const AttemptRecord& in, pb::Attempt& out) {
  out.set_time_us(in.time_us);
  out.set_tx_id(in.tx_id);
  out.set_base_seq(in.base_seq);
  out.mutable_path()->assign(in.path);
  out.set_blocking_seq(in.blocking_seq);
  out.set_blocking_domid(in.blocking_domid);
  out.mutable_request()->assign(in.request);
  out.set_outcome(static_cast<std::uint64_t>(in.outcome));
  out.set_error(in.outcome == AttemptOutcome::kRefused ? error_number(in.error) : 0);
  return in.outcome <= AttemptOutcome::kUnchanged && to_message(in.origin, *out.mutable_origin());
}
bool from_message(const pb::Attempt& in, AttemptRecord& out) {
  out.time_us = in.time_us();
  out.tx_id = in.tx_id();
  out.base_seq = in.base_seq();
  out.path = in.path();
  out.blocking_seq = in.blocking_seq();
  out.blocking_domid = static_cast<DomId>(in.blocking_domid());
  out.request = in.request();
  out.outcome = static_cast<AttemptOutcome>(in.outcome());
  return in.outcome() <= static_cast<std::uint64_t>(AttemptOutcome::kUnchanged) &&
         (out.outcome != AttemptOutcome::kRefused || narrow_error(in.error(), out.error)) &&
         from_message(in.origin(), out.origin);
}

bool has_value(ChangeKind kind) noexcept {
  return kind == ChangeKind::kCreate || kind == ChangeKind::kWrite;
}
bool has_perms(ChangeKind kind) noexcept {
  return kind == ChangeKind::kCreate || kind == ChangeKind::kSetPerms;
}

/// Returns the length of the common prefix of the two paths, or 0 if it is too short to be worth
/// the two bytes needed to encode it.
std::size_t shared_prefix_length(std::string_view previous_path, std::string_view path) noexcept {
  constexpr std::size_t kMaxPrefixLength = 127;
  const std::size_t limit = std::min({previous_path.size(), path.size(), kMaxPrefixLength});
  std::size_t length = 0;
  while (length < limit && previous_path[length] == path[length]) ++length;
  return length > 2 ? length : 0;
}

/// Prepends the first `length` bytes of `previous_path` to `path`, using memory from `storage`.
bool prepend_prefix(std::string_view previous_path, std::uint64_t length,
                    std::pmr::memory_resource& storage, std::string_view& path) {
  if (length == 0) return true;
  if (length > previous_path.size()) return false;
  const std::size_t size = length + path.size();
  auto* const out = static_cast<char*>(storage.allocate(size, 1));
  std::ranges::copy(path, std::copy_n(previous_path.data(), length, out));
  path = {out, size};
  return true;
}

/// Stores changes as described in "Compact encoding of commits" (docs/internals/journal-format.md).
class ChangePacker {
 public:
  /// Replaces the contents of `out` and `out_lists`. Returns false if a change is invalid.
  bool pack(std::span<const Change> changes, RepeatedPtrField<pb::Change>& out,
            RepeatedPtrField<pb::PermList>& out_lists) {
    out.Clear();
    lists_.clear();
    if (!list_index_.empty()) list_index_.clear();
    std::string_view previous_path;
    std::size_t ancestors = 0;
    for (std::size_t i = 0; i < changes.size(); ++i) {
      const Change& change = changes[i];
      if (!is_valid(change)) return false;
      if (i + 1 < changes.size() && is_implied_by(change, changes[i + 1])) {
        ++ancestors;
        continue;
      }
      const std::size_t shared = shared_prefix_length(previous_path, change.path);
      pb::Change& message = *out.Add();
      message.set_kind(static_cast<std::uint64_t>(change.kind));
      message.set_implicit(change.implicit);
      message.mutable_path()->assign(change.path.substr(shared));
      if (has_value(change.kind)) message.mutable_value()->assign(change.value);
      if (has_perms(change.kind)) message.set_perms(list_number(change.perms.get()));
      message.set_above(std::exchange(ancestors, 0));
      message.set_shared(shared);
      previous_path = change.path;
    }
    pack_lists(out_lists);
    return true;
  }

 private:
  /// Up to this many permission lists per record are searched linearly. More use a hash table.
  static constexpr std::size_t kMaxListsForLinearSearch = 16;
  /// If the lists have at most this many entries in total, domains are not deduplicated, because
  /// the lookup would cost more than it saves.
  static constexpr std::size_t kMaxEntriesWithoutDedup = 4;

  static bool is_valid(const Change& change) noexcept {
    return !change.path.empty() && change.kind >= ChangeKind::kCreate &&
           change.kind <= ChangeKind::kSetPerms &&
           (!has_perms(change.kind) || (change.perms && !change.perms->entries().empty()));
  }

  /// Returns true if `change` implicitly applies the same operation as `next` to the parent of
  /// `next`'s node. Such changes are encoded only as a count.
  static bool is_implied_by(const Change& change, const Change& next) noexcept {
    if (!change.implicit || change.kind != next.kind || !has_perms(change.kind) ||
        change.perms != next.perms || (has_value(change.kind) && !change.value.empty())) {
      return false;
    }
    return next.path.rfind('/') == change.path.size() &&
           (next.path.data() == change.path.data() || next.path.starts_with(change.path));
  }

  /// Returns the 1-based index of `set` in lists_, adding it if necessary.
  std::size_t list_number(const PermSet* set) {
    if (lists_.size() <= kMaxListsForLinearSearch) {
      for (std::size_t i = lists_.size(); i > 0; --i) {
        if (lists_[i - 1] == set) return i;
      }
    } else {
      for (std::size_t i = list_index_.size(); i < lists_.size(); ++i) {
        list_index_.emplace(lists_[i], i + 1);
      }
      if (const auto found = list_index_.find(set); found != list_index_.end())
        return found->second;
    }
    lists_.push_back(set);
    return lists_.size();
  }

  void pack_lists(RepeatedPtrField<pb::PermList>& out) const {
    out.Clear();
    if (lists_.empty()) return;
    std::size_t entries = 0;
    for (const PermSet* set : lists_) entries += set->entries().size();
    std::map<std::pair<DomId, Incarnation>, std::uint64_t> domain_numbers;
    std::uint64_t next_number = 0;
    for (const PermSet* set : lists_) {
      pb::PermList& list = *out.Add();
      for (const protocol::PermEntry& entry : set->entries()) {
        std::uint64_t number = next_number;
        if (entries > kMaxEntriesWithoutDedup) {
          number =
              domain_numbers.try_emplace({entry.domid, entry.incarnation}, number).first->second;
        }
        list.add_entries(number << 2 | static_cast<std::uint8_t>(entry.access));
        if (number != next_number) continue;
        ++next_number;
        list.add_entries(entry.domid);
        list.add_entries(entry.incarnation + 1);  // kIncarnationStale wraps around to 0.
      }
    }
  }

  std::vector<const PermSet*> lists_;  ///< Distinct permission lists, in order of first use.
  /// Index of lists_. Built only for records with many lists.
  std::unordered_map<const PermSet*, std::size_t> list_index_;
};

/// Reverses ChangePacker, and validates its input.
class ChangeUnpacker {
 public:
  explicit ChangeUnpacker(PermTable& perms) noexcept : perms_(perms) {}

  /// Discards the previous changes, which releases their permission lists.
  void clear() noexcept {
    changes_.clear();
    lists_.clear();
    domains_.clear();
    paths_.release();
  }

  /// Returns false if the input is invalid. `out` is valid until clear(), and refers to the strings
  /// of `changes`. REQUIRES: clear() was called after the previous unpack().
  bool unpack(const RepeatedPtrField<pb::Change>& changes,
              const RepeatedPtrField<pb::PermList>& lists, std::span<const Change>& out) {
    for (const pb::PermList& list : lists) {
      if (!add_list(list)) return false;
    }
    for (const pb::Change& change : changes) {
      if (!add_change(change)) return false;
    }
    out = changes_;
    return true;
  }

 private:
  /// Accepts "/", an absolute path without empty components, or a special path starting with '@'.
  static bool is_plausible_path(std::string_view path) noexcept {
    if (path.empty()) return false;
    if (path.front() == '@') return path.find('/') == std::string_view::npos;
    if (path == "/") return true;
    return path.front() == '/' && path.back() != '/' && path.find("//") == std::string_view::npos &&
           path.find('\0') == std::string_view::npos;
  }

  bool add_list(const pb::PermList& list) {
    entries_.clear();
    for (int i = 0; i < list.entries_size();) {
      const std::uint64_t code = list.entries(i++);
      const std::uint64_t number = code >> 2;
      if (number > domains_.size()) return false;
      if (number == domains_.size()) {
        protocol::PermEntry& domain = domains_.emplace_back();
        if (list.entries_size() - i < 2 || !narrow(list.entries(i++), domain.domid)) return false;
        domain.incarnation = list.entries(i++) - 1;  // 0 wraps around to kIncarnationStale.
      }
      entries_.emplace_back(domains_[number]).access = static_cast<protocol::Access>(code & 3);
    }
    if (entries_.empty()) return false;
    lists_.push_back(perms_.intern(entries_));
    return true;
  }

  bool add_change(const pb::Change& in) {
    Change change;
    change.implicit = in.implicit();
    change.path = in.path();
    change.value = in.value();
    const std::string_view previous_path = changes_.empty() ? "" : changes_.back().path;
    if (!narrow_kind(in.kind(), ChangeKind::kSetPerms, change.kind) ||
        !prepend_prefix(previous_path, in.shared(), paths_, change.path) ||
        !is_plausible_path(change.path) || !std::in_range<std::uint32_t>(in.perms())) {
      return false;
    }
    if (has_perms(change.kind)) {
      if (in.perms() == 0 || in.perms() > lists_.size()) return false;
      change.perms = lists_[in.perms() - 1];
    }
    if (!add_ancestors(change, in.above())) return false;
    changes_.push_back(std::move(change));
    return true;
  }

  /// Adds implicit changes that apply the operation of `change` to its `count` nearest ancestors,
  /// topmost first.
  bool add_ancestors(const Change& change, std::uint64_t count) {
    if (count == 0) return true;
    const auto depth = static_cast<std::uint64_t>(std::ranges::count(change.path, '/'));
    if (!has_perms(change.kind) || count >= depth) return false;
    const std::size_t first = changes_.size();
    changes_.resize(first + count);
    std::string_view path = change.path;
    for (std::size_t i = changes_.size(); i > first; --i) {
      path = path.substr(0, path.rfind('/'));
      changes_[i - 1] = {
          .kind = change.kind, .implicit = true, .path = path, .value = {}, .perms = change.perms};
    }
    return true;
  }

  PermTable& perms_;
  std::vector<Change> changes_;
  std::vector<PermRef> lists_;
  std::vector<protocol::PermEntry> entries_;
  /// Domains that the record's permission lists refer to, in order of first use.
  std::vector<protocol::PermEntry> domains_;
  std::pmr::monotonic_buffer_resource paths_;  ///< Storage for paths rebuilt from a shared prefix.
};

bool is_valid_step(const TransactionStep& step) noexcept {
  using enum protocol::MessageType;
  constexpr std::array kRequests{kRead, kWrite,     kSetPerms,      kMkdir,
                                 kRm,   kDirectory, kDirectoryPart, kGetPerms};
  return !step.path.empty() && std::ranges::find(kRequests, step.request) != kRequests.end();
}

/// Replaces the details of `record`, a commit or an attempt. Returns false if they are invalid.
bool pack_details(const TransactionDetails& in, auto& record) {
  if (record.has_details()) record.clear_details();
  if (in.started_us == 0) return true;
  pb::TransactionDetails& out = *record.mutable_details();
  out.set_started_us(in.started_us);
  out.set_rebased_to(in.rebased_to);
  out.set_previous_attempt(in.retry.previous);
  out.set_first_attempt(in.retry.first);
  out.set_attempt(in.retry.attempt);
  out.set_step_count(in.step_count);
  out.set_overwrites_incomplete(in.overwrites_incomplete);
  std::string_view previous_path;
  for (const TransactionStep& step : in.steps) {
    if (!is_valid_step(step)) return false;
    const std::size_t shared = shared_prefix_length(previous_path, step.path);
    pb::Step& message = *out.add_steps();
    message.set_request(static_cast<std::uint64_t>(step.request));
    message.set_shared(shared);
    message.mutable_path()->assign(step.path.substr(shared));
    message.set_error(error_number(step.error));
    if (!step.data.empty()) message.mutable_data()->assign(step.data);
    message.set_omitted_bytes(step.omitted_bytes);
    previous_path = step.path;
  }
  for (const Overwrite& overwrite : in.overwrites) {
    if (overwrite.path.empty()) return false;
    pb::Overwrite& message = *out.add_overwrites();
    message.set_seq(overwrite.seq);
    message.set_domid(overwrite.domid);
    message.mutable_path()->assign(overwrite.path);
  }
  return in.steps.size() <= TransactionDetails::kMaxSteps && in.steps.size() <= in.step_count &&
         in.overwrites.size() <= TransactionDetails::kMaxOverwrites;
}

/// Reverses pack_details(), and validates its input.
class DetailsUnpacker {
 public:
  /// Returns false if the input is invalid. `out` refers to `in`, and is valid until the next call.
  bool unpack(const pb::TransactionDetails& in, TransactionDetails& out) {
    if (in.started_us() == 0 || std::cmp_greater(in.steps_size(), in.step_count()) ||
        std::cmp_greater(in.steps_size(), TransactionDetails::kMaxSteps) ||
        std::cmp_greater(in.overwrites_size(), TransactionDetails::kMaxOverwrites)) {
      return false;
    }
    steps_.clear();
    overwrites_.clear();
    paths_.release();
    for (const pb::Step& step : in.steps()) {
      if (!add_step(step)) return false;
    }
    for (const pb::Overwrite& overwrite : in.overwrites()) {
      overwrites_.push_back({.seq = overwrite.seq(), .path = overwrite.path()});
      if (overwrite.path().empty() || !narrow(overwrite.domid(), overwrites_.back().domid))
        return false;
    }
    out = {.started_us = in.started_us(),
           .rebased_to = in.rebased_to(),
           .retry = {in.previous_attempt(), in.first_attempt(), in.attempt()},
           .steps = steps_,
           .step_count = in.step_count(),
           .overwrites = overwrites_,
           .overwrites_incomplete = in.overwrites_incomplete()};
    return true;
  }

 private:
  bool add_step(const pb::Step& in) {
    const std::string_view previous_path = steps_.empty() ? "" : steps_.back().path;
    steps_.push_back({.request = static_cast<protocol::MessageType>(in.request()),
                      .path = in.path(),
                      .data = in.data(),
                      .omitted_bytes = in.omitted_bytes()});
    TransactionStep& step = steps_.back();
    return in.request() < protocol::kMessageTypeEnd &&
           (in.error() == 0 || narrow_error(in.error(), step.error.emplace())) &&
           prepend_prefix(previous_path, in.shared(), paths_, step.path) && is_valid_step(step);
  }

  std::vector<TransactionStep> steps_;
  std::vector<Overwrite> overwrites_;
  std::pmr::monotonic_buffer_resource paths_;  ///< Storage for paths rebuilt from a shared prefix.
};

template <typename T>
concept HasChanges = std::is_same_v<T, CommitRecord> || std::is_same_v<T, AttemptRecord>;

template <typename T>
std::uint16_t record_type(const T&) noexcept {
  return Encoding<T>::kType;
}
std::uint16_t record_type(const StateRecord& record) noexcept {
  return std::visit([](const auto& change) { return record_type(change); }, record.change);
}

/// These two copy StateRecord::watcher and watch_number, if the message has such fields.
void set_watcher(const StateRecord& in, auto& out) {
  if constexpr (requires { out.watch_number(); }) out.set_watch_number(in.watch_number);
  if constexpr (requires { out.watcher(); }) {
    if (in.watcher.connection == 0) return out.clear_watcher();
    to_message(in.watcher, *out.mutable_watcher());
  }
}
bool get_watcher(const auto& in, StateRecord& out) {
  if constexpr (requires { in.watch_number(); }) out.watch_number = in.watch_number();
  if constexpr (requires { in.watcher(); }) {
    if (in.watcher().connection() != 0) return from_message(in.watcher(), out.watcher);
  }
  return true;
}

}  // namespace

class RecordEncoder::Impl {
 public:
  bool measure(const Record& record, std::size_t& size) {
    message_ = std::visit([this](const auto& alternative) { return fill(alternative); }, record);
    size = message_ != nullptr ? message_->ByteSizeLong() : 0;
    too_large_ = messages_.too_large_to_keep(size);
    return message_ != nullptr;
  }
  void write(char* out) const {
    (void)message_->SerializeWithCachedSizesToArray(reinterpret_cast<std::uint8_t*>(out));
  }
  [[nodiscard]] bool too_large_to_keep() const noexcept { return too_large_; }

 private:
  // Both overloads return nullptr if the record is invalid.
  template <typename T>
  const MessageLite* fill(const T& record) {
    auto& message = messages_.of<T>();
    if (!to_message(record, message)) return nullptr;
    if constexpr (HasChanges<T>) {
      if (!pack_details(record.details, message) ||
          !packer_.pack(record.changes, *message.mutable_changes(),
                        *message.mutable_perm_lists())) {
        return nullptr;
      }
    }
    return &message;
  }
  const MessageLite* fill(const StateRecord& record) {
    return std::visit(
        [this, &record]<typename T>(const T& change) -> const MessageLite* {
          auto& message = messages_.of<T>();
          message.set_time_us(record.time_us);
          message.set_by_connection(record.request.connection);
          message.set_by_ordinal(record.request.ordinal);
          set_watcher(record, message);
          return to_message(change, message) ? &message : nullptr;
        },
        record.change);
  }

  Messages messages_;
  ChangePacker packer_;
  const MessageLite* message_ = nullptr;  ///< The measured record.
  bool too_large_ = false;
};

RecordEncoder::RecordEncoder() = default;
RecordEncoder::~RecordEncoder() = default;

bool RecordEncoder::measure(const Record& record, std::size_t& size) {
  // A large record is still here if it was measured but not written.
  if (!impl_ || impl_->too_large_to_keep()) impl_ = std::make_unique<Impl>();
  return impl_->measure(record, size);
}

void RecordEncoder::write(char* out) {
  impl_->write(out);
  if (impl_->too_large_to_keep()) impl_.reset();
}

std::uint16_t RecordEncoder::type_of(const Record& record) noexcept {
  return std::visit([](const auto& alternative) { return record_type(alternative); }, record);
}

class RecordDecoder::Impl {
 public:
  explicit Impl(PermTable& perms) : unpacker_(perms) {}

  Result<const Record*, Failure> decode(Seq seq, std::uint16_t type, std::string_view payload) {
    unpacker_.clear();
    const std::optional<bool> valid = parse(seq, type, payload);
    if (!valid) return tl::unexpected(Failure::kUnknownType);
    // A malformed payload can make the parser reserve more memory than the payload's size.
    too_large_ = !*valid || messages_.too_large_to_keep(payload.size());
    if (!*valid) return tl::unexpected(Failure::kMalformed);
    return &record_;
  }
  [[nodiscard]] bool too_large_to_keep() const noexcept { return too_large_; }

 private:
  /// Sets record_ and returns true if it is valid. Returns nullopt if the type is unknown.
  std::optional<bool> parse(Seq seq, std::uint16_t type, std::string_view payload) {
    switch (type) {
      case Encoding<CommitRecord>::kType:
        return parse_record<CommitRecord>(seq, payload);
      case Encoding<AttemptRecord>::kType:
        return parse_record<AttemptRecord>(seq, payload);
      case Encoding<StartRecord>::kType:
        return parse_record<StartRecord>(seq, payload);
      case Encoding<WatchAdded>::kType:
        return parse_state_record<WatchAdded>(seq, payload);
      case Encoding<WatchRemoved>::kType:
        return parse_state_record<WatchRemoved>(seq, payload);
      case Encoding<ConnectionReset>::kType:
        return parse_state_record<ConnectionReset>(seq, payload);
      case Encoding<DomainDiscovered>::kType:
        return parse_state_record<DomainDiscovered>(seq, payload);
      case Encoding<DomainIntroduced>::kType:
        return parse_state_record<DomainIntroduced>(seq, payload);
      case Encoding<DomainRemoved>::kType:
        return parse_state_record<DomainRemoved>(seq, payload);
      case Encoding<DomainShutdown>::kType:
        return parse_state_record<DomainShutdown>(seq, payload);
      case Encoding<DomainTarget>::kType:
        return parse_state_record<DomainTarget>(seq, payload);
      case Encoding<DomainFeatures>::kType:
        return parse_state_record<DomainFeatures>(seq, payload);
      case Encoding<QuotaSet>::kType:
        return parse_state_record<QuotaSet>(seq, payload);
      case Encoding<RequestRefused>::kType:
        return parse_state_record<RequestRefused>(seq, payload);
      default:
        return std::nullopt;
    }
  }

  static bool parse_message(std::string_view payload, MessageLite& message) {
    return std::in_range<int>(payload.size()) &&
           message.ParseFromArray(payload.data(), static_cast<int>(payload.size()));
  }

  template <typename T>
  bool parse_record(Seq seq, std::string_view payload) {
    auto& message = messages_.of<T>();
    T& record = record_.emplace<T>();
    record.seq = seq;
    if (!parse_message(payload, message) || !from_message(message, record)) return false;
    if constexpr (HasChanges<T>) {
      if (message.has_details() && !details_.unpack(message.details(), record.details))
        return false;
      return unpacker_.unpack(message.changes(), message.perm_lists(), record.changes);
    }
    return true;
  }

  template <typename T>
  bool parse_state_record(Seq seq, std::string_view payload) {
    auto& message = messages_.of<T>();
    T change;
    if (!parse_message(payload, message) || !from_message(message, change)) return false;
    StateRecord record{.seq = seq,
                       .time_us = message.time_us(),
                       .change = change,
                       .request = {message.by_connection(), message.by_ordinal()}};
    if (!get_watcher(message, record)) return false;
    record_ = record;
    return true;
  }

  Messages messages_;
  ChangeUnpacker unpacker_;
  DetailsUnpacker details_;
  Record record_;
  bool too_large_ = false;
};

RecordDecoder::RecordDecoder(PermTable& perms) : perms_(perms) {}
RecordDecoder::~RecordDecoder() = default;

Result<const Record*, RecordDecoder::Failure> RecordDecoder::decode(Seq seq, std::uint16_t type,
                                                                    std::string_view payload) {
  if (!impl_ || impl_->too_large_to_keep()) impl_ = std::make_unique<Impl>(perms_);
  return impl_->decode(seq, type, payload);
}

}  // namespace vxs::store
