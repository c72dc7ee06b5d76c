#include <algorithm>

#include "store/journal/checkpoint_format.hh"
#include "store/journal/record_codec.hh"
#include "store/journal/state_codec.hh"
#include "store/journal/wire_fields.hh"

namespace vxs::store {
namespace {

using wire::FieldReader;
using wire::unzigzag;

// Accepts "/", an absolute path without empty components, or a special path starting with '@'.
bool plausible_path(std::string_view path) noexcept {
  if (path.empty()) return false;
  if (path.front() == '@') return path.find('/') == std::string_view::npos;
  if (path == "/") return true;
  return path.front() == '/' && path.back() != '/' && path.find("//") == std::string_view::npos &&
         path.find('\0') == std::string_view::npos;
}

}  // namespace

/// Parses one payload. A separate class keeps the parsing code out of the header.
class RecordDecoder::Parser {
 public:
  explicit Parser(RecordDecoder& decoder) noexcept : d_(decoder) {
    d_.changes_.clear();
    d_.list_numbers_.clear();
    d_.lists_.clear();
    d_.lives_.clear();
    d_.paths_.release();
  }

  bool commit(Seq seq, std::string_view payload) {
    auto& record = d_.record_.emplace<CommitRecord>();
    record.seq = seq;
    std::uint64_t kind = 0;
    const auto own = [&](const FieldReader& in) {
      if (in.is_number() && in.field() == 3) kind = in.number();
      if (in.is_bytes() && in.field() == 8) record.note = in.bytes();
    };
    if (!changes_and(own, payload, record)) return false;
    if (kind < 1 || kind > static_cast<std::uint64_t>(CommitKind::kDaemon)) return false;
    record.kind = static_cast<CommitKind>(kind);
    return true;
  }

  bool conflict(Seq seq, std::string_view payload) {
    auto& record = d_.record_.emplace<ConflictRecord>();
    record.seq = seq;
    const auto own = [&](const FieldReader& in) {
      if (in.is_number()) {
        if (in.field() == 9) record.blocking_seq = in.number();
        if (in.field() == 10) record.blocking_domid = static_cast<DomId>(in.number());
      } else if (in.is_bytes()) {
        if (in.field() == 8) record.path = in.bytes();
        if (in.field() == 11) record.request = in.bytes();
      }
    };
    return changes_and(own, payload, record);
  }

  bool start(Seq seq, std::string_view payload) {
    auto& record = d_.record_.emplace<StartRecord>();
    record.seq = seq;
    FieldReader in(payload);
    while (in.next()) {
      if (in.is_number() && in.field() == 1) record.time_us = unzigzag(in.number());
      if (in.is_number() && in.field() == 3) record.incarnation = in.number();
      if (in.is_bytes() && in.field() == 2) record.boot_id = in.bytes();
      if (in.is_bytes() && in.field() == 4) record.version = in.bytes();
      if (in.is_number() && in.field() == 5) record.history.off = in.number() != 0;
      if (in.is_number() && in.field() == 6) record.history.seq = in.number();
    }
    return in.ok();
  }

 private:
  /// Parses the fields common to commits and conflicts, and passes all others to `handle_field`.
  template <typename Own, typename RecordOfChanges>
  bool changes_and(const Own& own, std::string_view payload, RecordOfChanges& record) {
    FieldReader in(payload);
    while (in.next()) {
      bool good = true;
      if (in.is_number() && in.field() == 1) {
        record.time_us = unzigzag(in.number());
      } else if (in.is_number() && in.field() == 4) {
        record.tx_id = static_cast<TxId>(in.number());
      } else if (in.is_number() && in.field() == 5) {
        record.base_seq = in.number();
      } else if (in.is_bytes() && in.field() == 2) {
        good = origin(in.bytes(), record.origin);
      } else if (in.is_bytes() && in.field() == 6) {
        good = list(in.bytes());
      } else if (in.is_bytes() && in.field() == 7) {
        good = change(in.bytes());
      } else {
        own(in);
      }
      if (!good) return false;
    }
    if (!in.ok() || !bind_lists()) return false;
    record.changes = d_.changes_;
    return true;
  }

  static bool domid(std::uint64_t number, DomId& out) noexcept {
    if (number > 0xFFFF) return false;
    out = static_cast<DomId>(number);
    return true;
  }

  static bool origin(std::string_view bytes, Origin& out) noexcept {
    FieldReader in(bytes);
    while (in.next()) {
      if (in.is_number()) {
        if (in.field() == 1 && !domid(in.number(), out.domid)) return false;
        if (in.field() == 2) out.incarnation = in.number();
        if (in.field() == 3) out.connection = in.number();
        if (in.field() == 4) out.pid = static_cast<std::int32_t>(in.number());
        if (in.field() == 5) out.uid = static_cast<std::uint32_t>(in.number());
        if (in.field() == 7) out.ordinal = in.number();
        if (in.field() == 9) out.first_seq = in.number();
      } else if (in.is_bytes()) {
        if (in.field() == 6) out.command = in.bytes();
        if (in.field() == 8) out.started_by = in.bytes();
      }
    }
    return in.ok();
  }

  bool list(std::string_view bytes) {
    d_.entries_.clear();
    FieldReader in(bytes);
    while (in.next()) {
      if (in.is_bytes() && in.field() == 3 && !entries(in.bytes())) return false;
    }
    if (!in.ok() || d_.entries_.empty()) return false;
    d_.lists_.push_back(d_.perms_.intern(d_.entries_));
    return true;
  }

  bool entries(std::string_view packed) {
    EntryReader in(packed);
    while (!in.done()) {
      std::uint64_t right = 0;
      if (!in.varint(right) || right >> 2 > d_.lives_.size()) return false;
      if (right >> 2 == d_.lives_.size() && !life(in, d_.lives_.emplace_back())) return false;
      protocol::PermEntry& out = d_.entries_.emplace_back(d_.lives_[right >> 2]);
      out.access = static_cast<protocol::Access>(right & 3);
    }
    return true;
  }

  static bool life(EntryReader& in, protocol::PermEntry& out) {
    std::uint64_t number = 0;
    if (!in.varint(number) || !domid(number, out.domid) || !in.varint(number)) return false;
    out.incarnation = number - 1;  // An encoded 0 wraps around to kIncarnationStale.
    return true;
  }

  /// Prepends the first `prefix_length` bytes of `previous_path` to `path`.
  bool join(std::string_view before, std::uint64_t shared, std::string_view& path) {
    if (shared > before.size()) return false;
    const std::size_t size = static_cast<std::size_t>(shared) + path.size();
    auto* const out = static_cast<char*>(d_.paths_.allocate(size, 1));
    const auto rest = std::copy_n(before.begin(), shared, out);
    std::copy(path.begin(), path.end(), rest);
    path = {out, size};
    return true;
  }

  bool change(std::string_view bytes) {
    const std::string_view before = d_.changes_.empty() ? "" : d_.changes_.back().path;
    Change& out = d_.changes_.emplace_back();
    std::uint64_t shared = 0;
    std::uint64_t kind = 0;
    std::uint64_t list_number = 0;
    std::uint64_t above = 0;
    FieldReader in(bytes);
    while (in.next()) {
      if (in.is_number()) {
        if (in.field() == 1) kind = in.number();
        if (in.field() == 2) out.implicit = in.number() != 0;
        if (in.field() == 5) list_number = in.number();
        if (in.field() == 6) above = in.number();
        if (in.field() == 7) shared = in.number();
      } else if (in.is_bytes()) {
        if (in.field() == 3) out.path = in.bytes();
        if (in.field() == 4) out.value = in.bytes();
      }
    }
    if (shared != 0 && !join(before, shared, out.path)) return false;
    if (!in.ok() || kind < 1 || kind > static_cast<std::uint64_t>(ChangeKind::kSetPerms) ||
        list_number > 0xFFFFFFFFU || !plausible_path(out.path)) {
      return false;
    }
    out.kind = static_cast<ChangeKind>(kind);
    d_.list_numbers_.push_back(static_cast<std::uint32_t>(list_number));
    return above == 0 || same_above(above);
  }

  /// Inserts implicit changes before the last change that apply the same operation to its `count`
  /// nearest ancestors, topmost first.
  bool same_above(std::uint64_t count) {
    const Change last = d_.changes_.back();
    const auto depth = static_cast<std::uint64_t>(std::ranges::count(last.path, '/'));
    if (!has_perms(last.kind) || count >= depth) return false;
    const std::uint32_t list_number = d_.list_numbers_.back();
    const std::size_t first = d_.changes_.size() - 1;
    d_.changes_.resize(first + count);
    std::string_view path = last.path;
    for (std::size_t i = d_.changes_.size(); i > first; --i) {
      path = path.substr(0, path.rfind('/'));
      Change& change = d_.changes_[i - 1];
      change = {};
      change.kind = last.kind;
      change.implicit = true;
      change.path = path;
    }
    d_.changes_.push_back(last);
    d_.list_numbers_.resize(d_.changes_.size(), list_number);
    return true;
  }

  static bool has_perms(ChangeKind kind) noexcept {
    return kind == ChangeKind::kCreate || kind == ChangeKind::kSetPerms;
  }

  // Resolves permission list numbers. Runs last, because protobuf allows fields in any order.
  bool bind_lists() {
    for (std::size_t i = 0; i < d_.changes_.size(); ++i) {
      Change& change = d_.changes_[i];
      const std::uint32_t number = d_.list_numbers_[i];
      if (!has_perms(change.kind)) continue;
      if (number == 0 || number > d_.lists_.size()) return false;
      change.perms = d_.lists_[number - 1];
    }
    return true;
  }

  RecordDecoder& d_;
};

tl::expected<const Record*, RecordDecoder::Failure> RecordDecoder::decode(
    Seq seq, std::uint16_t type, std::string_view payload) {
  Parser parser(*this);
  bool good = false;
  switch (static_cast<RecordType>(type)) {
    case RecordType::kCommit:
      good = parser.commit(seq, payload);
      break;
    case RecordType::kConflict:
      good = parser.conflict(seq, payload);
      break;
    case RecordType::kStart:
      good = parser.start(seq, payload);
      break;
    default: {
      StateRecord& record = record_.emplace<StateRecord>();
      record.seq = seq;
      switch (decode_state(static_cast<RecordType>(type), payload, record)) {
        case StateDecoding::kUnknownType:
          return tl::unexpected(Failure::kUnknownType);
        case StateDecoding::kMalformed:
          break;
        case StateDecoding::kGood:
          good = true;
          break;
      }
    }
  }
  if (!good) return tl::unexpected(Failure::kMalformed);
  return &record_;
}

}  // namespace vxs::store
