#include <algorithm>

#include "store/journal/format/state_codec.hh"
#include "store/journal/format/wire_fields.hh"

namespace vxs::store {
namespace {

/// Computes the number of bytes that Writer would write.
class Sizer {
 public:
  void number(unsigned, std::uint64_t value) noexcept { size_ += wire::number_size(value); }
  void optional_number(unsigned, std::uint64_t value) noexcept {
    size_ += 1 + wire::varint_size(value);
  }
  void bytes(unsigned, std::string_view value) noexcept { size_ += wire::bytes_size(value); }
  [[nodiscard]] std::size_t size() const noexcept { return size_; }

 private:
  std::size_t size_ = 0;
};

class Writer {
 public:
  explicit Writer(char* out) noexcept : out_(out) {}
  void number(unsigned field, std::uint64_t value) noexcept {
    out_ = wire::put_number(out_, field, value);
  }
  /// Writes an optional field, which is encoded even if its value is 0.
  void optional_number(unsigned field, std::uint64_t value) noexcept {
    *out_++ = wire::tag(field, wire::kVarint);
    out_ = wire::put_varint(out_, value);
  }
  void bytes(unsigned field, std::string_view value) noexcept {
    out_ = wire::put_bytes(out_, field, value);
  }

 private:
  char* out_;
};

// Each overload emits the fields of one change in field number order. `sink` is a Sizer or a
// Writer.

template <typename Sink>
void emit_fields(const WatchAdded& change, Sink& sink) noexcept {
  sink.number(2, change.connection);
  sink.bytes(3, change.path);
  sink.bytes(4, change.token);
  if (change.depth) sink.optional_number(5, *change.depth);
  sink.number(6, change.relative ? 1 : 0);
}

template <typename Sink>
void emit_fields(const WatchRemoved& change, Sink& sink) noexcept {
  sink.number(2, change.connection);
  sink.bytes(3, change.path);
  sink.bytes(4, change.token);
}

template <typename Sink>
void emit_fields(const ConnectionReset& change, Sink& sink) noexcept {
  sink.number(2, change.connection);
  sink.number(3, change.ring_disabled ? 1 : 0);
}

template <typename Sink>
void put_handle(unsigned field, const std::array<std::uint8_t, 16>& handle, Sink& sink) noexcept {
  const bool is_set =
      std::any_of(handle.begin(), handle.end(), [](std::uint8_t byte) { return byte != 0; });
  if (is_set) sink.bytes(field, {reinterpret_cast<const char*>(handle.data()), handle.size()});
}

template <typename Sink>
void emit_fields(const DomainDiscovered& change, Sink& sink) noexcept {
  sink.number(2, change.domid);
  sink.number(3, change.incarnation);
  put_handle(4, change.handle, sink);
  sink.number(5, change.unique_id);
}

template <typename Sink>
void emit_fields(const DomainIntroduced& change, Sink& sink) noexcept {
  sink.number(2, change.domid);
  sink.number(3, change.incarnation);
  sink.number(4, change.connection);
  sink.number(5, change.gfn);
  sink.number(6, change.remote_port);
  put_handle(7, change.handle, sink);
}

template <typename Sink>
void emit_fields(const DomainRemoved& change, Sink& sink) noexcept {
  sink.number(2, change.domid);
}

template <typename Sink>
void emit_fields(const DomainShutdown& change, Sink& sink) noexcept {
  sink.number(2, change.domid);
  sink.number(3, change.seen ? 1 : 0);
  if (change.reason) sink.optional_number(4, *change.reason);
}

template <typename Sink>
void emit_fields(const DomainTarget& change, Sink& sink) noexcept {
  sink.number(2, change.domid);
  sink.number(3, change.target);
}

template <typename Sink>
void emit_fields(const DomainFeatures& change, Sink& sink) noexcept {
  sink.number(2, change.domid);
  sink.number(3, change.features);
}

template <typename Sink>
void emit_fields(const QuotaSet& change, Sink& sink) noexcept {
  if (change.domid) sink.optional_number(2, *change.domid);
  sink.bytes(3, change.name);
  sink.number(4, change.value);
  sink.number(5, change.configured ? 1 : 0);
}

template <typename Sink>
void emit_record(const StateRecord& record, Sink& sink) noexcept {
  sink.number(1, wire::zigzag(record.time_us));
  std::visit([&sink](const auto& change) { emit_fields(change, sink); }, record.change);
  sink.number(kByConnection, record.request.connection);
  sink.number(kByOrdinal, record.request.ordinal);
}

struct IsDecodable {
  bool operator()(const WatchAdded& change) const noexcept { return is_watch_path(change.path); }
  bool operator()(const WatchRemoved& change) const noexcept { return is_watch_path(change.path); }
  bool operator()(const QuotaSet& change) const noexcept { return !change.name.empty(); }
  template <typename Other>
  bool operator()(const Other&) const noexcept {
    return true;
  }
};

struct TypeOf {
  RecordType operator()(const WatchAdded&) const noexcept { return RecordType::kWatchAdded; }
  RecordType operator()(const WatchRemoved&) const noexcept { return RecordType::kWatchRemoved; }
  RecordType operator()(const ConnectionReset&) const noexcept {
    return RecordType::kConnectionReset;
  }
  RecordType operator()(const DomainDiscovered&) const noexcept {
    return RecordType::kDomainDiscovered;
  }
  RecordType operator()(const DomainIntroduced&) const noexcept {
    return RecordType::kDomainIntroduced;
  }
  RecordType operator()(const DomainRemoved&) const noexcept { return RecordType::kDomainRemoved; }
  RecordType operator()(const DomainShutdown&) const noexcept {
    return RecordType::kDomainShutdown;
  }
  RecordType operator()(const DomainTarget&) const noexcept { return RecordType::kDomainTarget; }
  RecordType operator()(const DomainFeatures&) const noexcept {
    return RecordType::kDomainFeatures;
  }
  RecordType operator()(const QuotaSet&) const noexcept { return RecordType::kQuotaSet; }
};

}  // namespace

RecordType type_of_change(const StateChange& change) noexcept {
  return std::visit(TypeOf{}, change);
}

bool measure_state(const StateRecord& record, std::size_t& size) noexcept {
  if (!std::visit(IsDecodable{}, record.change)) return false;
  Sizer sizer;
  emit_record(record, sizer);
  size = sizer.size();
  return true;
}

void write_state(const StateRecord& record, char* out) noexcept {
  Writer writer(out);
  emit_record(record, writer);
}

}  // namespace vxs::store
