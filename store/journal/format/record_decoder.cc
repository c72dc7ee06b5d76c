#include <algorithm>

#include "store/journal/format/checkpoint_format.hh"
#include "store/journal/format/record_codec.hh"
#include "store/journal/format/state_codec.hh"
#include "store/journal/format/wire_fields.hh"

namespace vxs::store {
namespace {

using wire::FieldReader;
using wire::unzigzag;

// Accepts "/", an absolute path without empty components, or a special path starting with '@'.
bool is_plausible_path(std::string_view path) noexcept {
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
  explicit Parser(RecordDecoder& decoder) noexcept : decoder_(decoder) {
    decoder_.changes_.clear();
    decoder_.list_numbers_.clear();
    decoder_.lists_.clear();
    decoder_.domains_.clear();
    decoder_.paths_.release();
  }

  bool parse_commit(Seq seq, std::string_view payload) {
    auto& record = decoder_.record_.emplace<CommitRecord>();
    record.seq = seq;
    std::uint64_t kind = 0;
    const auto handle_field = [&](const FieldReader& in) {
      if (in.is_number() && in.field() == 3) kind = in.number();
      if (in.is_bytes() && in.field() == 8) record.note = in.bytes();
    };
    if (!parse_common_fields(handle_field, payload, record)) return false;
    if (kind < 1 || kind > static_cast<std::uint64_t>(CommitKind::kDaemon)) return false;
    record.kind = static_cast<CommitKind>(kind);
    return true;
  }

  bool parse_conflict(Seq seq, std::string_view payload) {
    auto& record = decoder_.record_.emplace<ConflictRecord>();
    record.seq = seq;
    const auto handle_field = [&](const FieldReader& in) {
      if (in.is_number()) {
        if (in.field() == 9) record.blocking_seq = in.number();
        if (in.field() == 10) record.blocking_domid = static_cast<DomId>(in.number());
      } else if (in.is_bytes()) {
        if (in.field() == 8) record.path = in.bytes();
        if (in.field() == 11) record.request = in.bytes();
      }
    };
    return parse_common_fields(handle_field, payload, record);
  }

  bool parse_start(Seq seq, std::string_view payload) {
    auto& record = decoder_.record_.emplace<StartRecord>();
    record.seq = seq;
    FieldReader in(payload);
    while (in.next()) {
      if (in.is_number() && in.field() == 1) record.time_us = unzigzag(in.number());
      if (in.is_number() && in.field() == 3) record.incarnation = in.number();
      if (in.is_bytes() && in.field() == 2) record.boot_id = in.bytes();
      if (in.is_bytes() && in.field() == 4) record.version = in.bytes();
      if (in.is_number() && in.field() == 5) record.history.disabled = in.number() != 0;
      if (in.is_number() && in.field() == 6) record.history.seq = in.number();
    }
    return in.ok();
  }

 private:
  /// Parses the fields common to commits and conflicts, and passes all others to `handle_field`.
  template <typename FieldHandler, typename RecordT>
  bool parse_common_fields(const FieldHandler& handle_field, std::string_view payload,
                           RecordT& record) {
    FieldReader in(payload);
    while (in.next()) {
      bool ok = true;
      if (in.is_number() && in.field() == 1) {
        record.time_us = unzigzag(in.number());
      } else if (in.is_number() && in.field() == 4) {
        record.tx_id = static_cast<TxId>(in.number());
      } else if (in.is_number() && in.field() == 5) {
        record.base_seq = in.number();
      } else if (in.is_bytes() && in.field() == 2) {
        ok = parse_origin(in.bytes(), record.origin);
      } else if (in.is_bytes() && in.field() == 6) {
        ok = parse_perm_list(in.bytes());
      } else if (in.is_bytes() && in.field() == 7) {
        ok = parse_change(in.bytes());
      } else {
        handle_field(in);
      }
      if (!ok) return false;
    }
    if (!in.ok() || !bind_lists()) return false;
    record.changes = decoder_.changes_;
    return true;
  }

  static bool parse_domid(std::uint64_t number, DomId& out) noexcept {
    if (number > 0xFFFF) return false;
    out = static_cast<DomId>(number);
    return true;
  }

  static bool parse_origin(std::string_view bytes, Origin& out) noexcept {
    FieldReader in(bytes);
    while (in.next()) {
      if (in.is_number()) {
        if (in.field() == 1 && !parse_domid(in.number(), out.domid)) return false;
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

  bool parse_perm_list(std::string_view bytes) {
    decoder_.entries_.clear();
    FieldReader in(bytes);
    while (in.next()) {
      if (in.is_bytes() && in.field() == 3 && !parse_perm_entries(in.bytes())) return false;
    }
    if (!in.ok() || decoder_.entries_.empty()) return false;
    decoder_.lists_.push_back(decoder_.perms_.intern(decoder_.entries_));
    return true;
  }

  bool parse_perm_entries(std::string_view packed) {
    EntryReader in(packed);
    while (!in.done()) {
      std::uint64_t entry_code = 0;
      if (!in.varint(entry_code) || entry_code >> 2 > decoder_.domains_.size()) return false;
      if (entry_code >> 2 == decoder_.domains_.size() &&
          !parse_domain(in, decoder_.domains_.emplace_back()))
        return false;
      protocol::PermEntry& out = decoder_.entries_.emplace_back(decoder_.domains_[entry_code >> 2]);
      out.access = static_cast<protocol::Access>(entry_code & 3);
    }
    return true;
  }

  static bool parse_domain(EntryReader& in, protocol::PermEntry& out) {
    std::uint64_t number = 0;
    if (!in.varint(number) || !parse_domid(number, out.domid) || !in.varint(number)) return false;
    out.incarnation = number - 1;  // An encoded 0 wraps around to kIncarnationStale.
    return true;
  }

  /// Prepends the first `prefix_length` bytes of `previous_path` to `path`.
  bool prepend_prefix(std::string_view previous_path, std::uint64_t prefix_length,
                      std::string_view& path) {
    if (prefix_length > previous_path.size()) return false;
    const std::size_t size = static_cast<std::size_t>(prefix_length) + path.size();
    auto* const out = static_cast<char*>(decoder_.paths_.allocate(size, 1));
    const auto suffix_begin = std::copy_n(previous_path.begin(), prefix_length, out);
    std::copy(path.begin(), path.end(), suffix_begin);
    path = {out, size};
    return true;
  }

  bool parse_change(std::string_view bytes) {
    const std::string_view previous_path =
        decoder_.changes_.empty() ? "" : decoder_.changes_.back().path;
    Change& out = decoder_.changes_.emplace_back();
    std::uint64_t prefix_length = 0;
    std::uint64_t kind = 0;
    std::uint64_t list_number = 0;
    std::uint64_t ancestors = 0;
    FieldReader in(bytes);
    while (in.next()) {
      if (in.is_number()) {
        if (in.field() == 1) kind = in.number();
        if (in.field() == 2) out.implicit = in.number() != 0;
        if (in.field() == 5) list_number = in.number();
        if (in.field() == 6) ancestors = in.number();
        if (in.field() == 7) prefix_length = in.number();
      } else if (in.is_bytes()) {
        if (in.field() == 3) out.path = in.bytes();
        if (in.field() == 4) out.value = in.bytes();
      }
    }
    if (prefix_length != 0 && !prepend_prefix(previous_path, prefix_length, out.path)) return false;
    if (!in.ok() || kind < 1 || kind > static_cast<std::uint64_t>(ChangeKind::kSetPerms) ||
        list_number > 0xFFFFFFFFU || !is_plausible_path(out.path)) {
      return false;
    }
    out.kind = static_cast<ChangeKind>(kind);
    decoder_.list_numbers_.push_back(static_cast<std::uint32_t>(list_number));
    return ancestors == 0 || expand_ancestors(ancestors);
  }

  /// Inserts implicit changes before the last change that apply the same operation to its `count`
  /// nearest ancestors, topmost first.
  bool expand_ancestors(std::uint64_t count) {
    const Change last = decoder_.changes_.back();
    const auto depth = static_cast<std::uint64_t>(std::ranges::count(last.path, '/'));
    if (!has_perms(last.kind) || count >= depth) return false;
    const std::uint32_t list_number = decoder_.list_numbers_.back();
    const std::size_t first = decoder_.changes_.size() - 1;
    decoder_.changes_.resize(first + count);
    std::string_view path = last.path;
    for (std::size_t i = decoder_.changes_.size(); i > first; --i) {
      path = path.substr(0, path.rfind('/'));
      Change& change = decoder_.changes_[i - 1];
      change = {};
      change.kind = last.kind;
      change.implicit = true;
      change.path = path;
    }
    decoder_.changes_.push_back(last);
    decoder_.list_numbers_.resize(decoder_.changes_.size(), list_number);
    return true;
  }

  static bool has_perms(ChangeKind kind) noexcept {
    return kind == ChangeKind::kCreate || kind == ChangeKind::kSetPerms;
  }

  // Resolves permission list numbers. Runs last, because protobuf allows fields in any order.
  bool bind_lists() {
    for (std::size_t i = 0; i < decoder_.changes_.size(); ++i) {
      Change& change = decoder_.changes_[i];
      const std::uint32_t number = decoder_.list_numbers_[i];
      if (!has_perms(change.kind)) continue;
      if (number == 0 || number > decoder_.lists_.size()) return false;
      change.perms = decoder_.lists_[number - 1];
    }
    return true;
  }

  RecordDecoder& decoder_;
};

Result<const Record*, RecordDecoder::Failure> RecordDecoder::decode(Seq seq, std::uint16_t type,
                                                                    std::string_view payload) {
  Parser parser(*this);
  bool ok = false;
  switch (static_cast<RecordType>(type)) {
    case RecordType::kCommit:
      ok = parser.parse_commit(seq, payload);
      break;
    case RecordType::kConflict:
      ok = parser.parse_conflict(seq, payload);
      break;
    case RecordType::kStart:
      ok = parser.parse_start(seq, payload);
      break;
    default: {
      StateRecord& record = record_.emplace<StateRecord>();
      record.seq = seq;
      switch (decode_state(static_cast<RecordType>(type), payload, record)) {
        case StateDecodeResult::kUnknownType:
          return tl::unexpected(Failure::kUnknownType);
        case StateDecodeResult::kMalformed:
          break;
        case StateDecodeResult::kOk:
          ok = true;
          break;
      }
    }
  }
  if (!ok) return tl::unexpected(Failure::kMalformed);
  return &record_;
}

}  // namespace vxs::store
