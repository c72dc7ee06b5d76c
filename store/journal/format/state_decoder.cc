#include <algorithm>
#include <limits>

#include "store/journal/format/state_codec.hh"
#include "store/journal/format/wire_fields.hh"

namespace vxs::store {
namespace {

using wire::FieldReader;

template <typename Number>
bool read_number(const FieldReader& in, Number& out) noexcept {
  if (in.number() > std::numeric_limits<Number>::max()) return false;
  out = static_cast<Number>(in.number());
  return true;
}

// decode_number() and decode_bytes() store one field in `change`, and return false if its value is
// invalid. Unknown fields come from a newer version and are skipped.

bool decode_number(WatchAdded& change, const FieldReader& in) noexcept {
  switch (in.field()) {
    case 2:
      return read_number(in, change.connection);
    case 5:
      return read_number(in, change.depth.emplace());
    case 6:
      change.relative = in.number() != 0;
      return true;
    default:
      return true;
  }
}
bool decode_bytes(WatchAdded& change, const FieldReader& in) noexcept {
  if (in.field() == 3) change.path = in.bytes();
  if (in.field() == 4) change.token = in.bytes();
  return true;
}
bool is_complete(const WatchAdded& change) noexcept { return is_watch_path(change.path); }

bool decode_number(WatchRemoved& change, const FieldReader& in) noexcept {
  return in.field() != 2 || read_number(in, change.connection);
}
bool decode_bytes(WatchRemoved& change, const FieldReader& in) noexcept {
  if (in.field() == 3) change.path = in.bytes();
  if (in.field() == 4) change.token = in.bytes();
  return true;
}
bool is_complete(const WatchRemoved& change) noexcept { return is_watch_path(change.path); }

bool decode_number(ConnectionReset& change, const FieldReader& in) noexcept {
  if (in.field() == 3) change.ring_disabled = in.number() != 0;
  return in.field() != 2 || read_number(in, change.connection);
}

bool decode_number(DomainDiscovered& change, const FieldReader& in) noexcept {
  switch (in.field()) {
    case 2:
      return read_number(in, change.domid);
    case 3:
      return read_number(in, change.incarnation);
    case 5:
      return read_number(in, change.unique_id);
    default:
      return true;
  }
}
bool decode_handle(const FieldReader& in, std::array<std::uint8_t, 16>& handle) noexcept {
  if (in.bytes().size() != handle.size()) return false;
  std::copy(in.bytes().begin(), in.bytes().end(), handle.begin());
  return true;
}
bool decode_bytes(DomainDiscovered& change, const FieldReader& in) noexcept {
  return in.field() != 4 || decode_handle(in, change.handle);
}

bool decode_number(DomainIntroduced& change, const FieldReader& in) noexcept {
  switch (in.field()) {
    case 2:
      return read_number(in, change.domid);
    case 3:
      return read_number(in, change.incarnation);
    case 4:
      return read_number(in, change.connection);
    case 5:
      return read_number(in, change.gfn);
    case 6:
      return read_number(in, change.remote_port);
    default:
      return true;
  }
}

bool decode_bytes(DomainIntroduced& change, const FieldReader& in) noexcept {
  return in.field() != 7 || decode_handle(in, change.handle);
}

bool decode_number(DomainRemoved& change, const FieldReader& in) noexcept {
  return in.field() != 2 || read_number(in, change.domid);
}

bool decode_number(DomainShutdown& change, const FieldReader& in) noexcept {
  if (in.field() == 3) change.seen = in.number() != 0;
  if (in.field() == 4) return read_number(in, change.reason.emplace());
  return in.field() != 2 || read_number(in, change.domid);
}

bool decode_number(DomainTarget& change, const FieldReader& in) noexcept {
  if (in.field() == 2) return read_number(in, change.domid);
  return in.field() != 3 || read_number(in, change.target);
}

bool decode_number(DomainFeatures& change, const FieldReader& in) noexcept {
  if (in.field() == 2) return read_number(in, change.domid);
  return in.field() != 3 || read_number(in, change.features);
}

bool decode_number(QuotaSet& change, const FieldReader& in) noexcept {
  if (in.field() == 2) return read_number(in, change.domid.emplace());
  if (in.field() == 5) change.configured = in.number() != 0;
  return in.field() != 4 || read_number(in, change.value);
}
bool decode_bytes(QuotaSet& change, const FieldReader& in) noexcept {
  if (in.field() == 3) change.name = in.bytes();
  return true;
}
bool is_complete(const QuotaSet& change) noexcept { return !change.name.empty(); }

template <typename Change>
bool decode_bytes(Change&, const FieldReader&) noexcept {
  return true;
}
template <typename Change>
bool is_complete(const Change&) noexcept {
  return true;
}

template <typename Change>
StateDecodeResult decode_change(std::string_view payload, StateRecord& out, Change change = {}) {
  FieldReader in(payload);
  while (in.next()) {
    bool ok = true;
    if (in.is_number() && in.field() == 1) {
      out.time_us = wire::unzigzag(in.number());
    } else if (in.is_number() && in.field() == kByConnection) {
      out.request.connection = in.number();
    } else if (in.is_number() && in.field() == kByOrdinal) {
      out.request.ordinal = in.number();
    } else if (in.is_number()) {
      ok = decode_number(change, in);
    } else if (in.is_bytes()) {
      ok = decode_bytes(change, in);
    }
    if (!ok) return StateDecodeResult::kMalformed;
  }
  if (!in.ok() || !is_complete(change)) return StateDecodeResult::kMalformed;
  out.change = change;
  return StateDecodeResult::kOk;
}

}  // namespace

StateDecodeResult decode_state(RecordType type, std::string_view payload,
                               StateRecord& out) noexcept {
  switch (type) {
    case RecordType::kWatchAdded:
      return decode_change<WatchAdded>(payload, out);
    case RecordType::kWatchRemoved:
      return decode_change<WatchRemoved>(payload, out);
    case RecordType::kConnectionReset:
      return decode_change<ConnectionReset>(payload, out);
    case RecordType::kDomainDiscovered:
      return decode_change<DomainDiscovered>(payload, out);
    case RecordType::kDomainIntroduced:
      return decode_change<DomainIntroduced>(payload, out);
    case RecordType::kDomainRemoved:
      return decode_change<DomainRemoved>(payload, out);
    case RecordType::kDomainShutdown:
      return decode_change<DomainShutdown>(payload, out);
    case RecordType::kDomainTarget:
      // Zero values are not encoded, so start from 0 instead of the struct's default target.
      return decode_change<DomainTarget>(payload, out, {.domid = 0, .target = 0});
    case RecordType::kDomainFeatures:
      return decode_change<DomainFeatures>(payload, out);
    case RecordType::kQuotaSet:
      return decode_change<QuotaSet>(payload, out);
    default:
      return StateDecodeResult::kUnknownType;
  }
}

}  // namespace vxs::store
