#include "daemon/transport/saved_rings.hh"

#include <algorithm>
#include <array>
#include <deque>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "protocol/wire.hh"
#include "store/base/varint.hh"

namespace vxs::daemon {
namespace {

/// The serialisable state of a slot. Absolute stream positions are not saved; they restart from 0.
struct SavedRing {
  ConnectionId connection = 0;
  std::uint64_t domid = 0;
  std::uint64_t features = 0;
  std::uint64_t reset_seq = 0;
  std::uint64_t handled = 0;
  std::uint64_t next_tx = 0;
  std::uint64_t credit_refill_time = 0;
  std::uint64_t req_cons = 0;
  std::uint64_t rsp_prod = 0;
  std::uint64_t sent = 0;  ///< bytes of `output` that were already sent
  std::string_view input{};
  std::string_view output{};
  std::string_view log{};

  /// Returns the numeric fields in serialisation order. The three streams follow them.
  template <typename Self>
  [[nodiscard]] static auto numeric_fields(Self& self) noexcept {
    return std::array{&self.connection, &self.domid,   &self.features,           &self.reset_seq,
                      &self.handled,    &self.next_tx, &self.credit_refill_time, &self.req_cons,
                      &self.rsp_prod,   &self.sent};
  }
};

SavedRing capture(const SessionSlot& slot) {
  const auto progress = slot.progress();
  SavedRing ring{.connection = slot.connection(),
                 .domid = slot.peer().domid,
                 .features = slot.peer().features,
                 .reset_seq = slot.ring_reset_seq(),
                 .handled = progress.handled,
                 .next_tx = slot.next_tx(),
                 .credit_refill_time = slot.credit_refill_time(),
                 .req_cons = slot.req_cons(),
                 .rsp_prod = slot.rsp_prod(),
                 .input = slot.input(progress.in_begin),
                 .log = slot.log().view(progress.log_begin, progress.log_end)};
  if (slot.sent() != progress.out_end) {  // fully sent output need not be saved
    ring.sent = slot.sent() - progress.out_begin;
    ring.output = slot.output().view(progress.out_begin, progress.out_end);
  }
  return ring;
}

/// Returns an upper bound on the encoded size of `ring`.
std::size_t max_encoded_size(const SavedRing& ring) {
  constexpr std::size_t kMaxVarintSize = 10;
  return (SavedRing::numeric_fields(ring).size() + 3) * kMaxVarintSize + ring.input.size() +
         ring.output.size() + ring.log.size();
}

void encode(std::string& out, const SavedRing& ring) {
  for (const auto* number : SavedRing::numeric_fields(ring)) append_varint(out, *number);
  for (const std::string_view stream : {ring.input, ring.output, ring.log}) {
    append_varint(out, stream.size());
    out.append(stream);
  }
}

bool decode(VarintReader& in, SavedRing& ring) {
  for (auto* number : SavedRing::numeric_fields(ring)) {
    if (!in.varint(*number)) return false;
  }
  constexpr std::uint64_t kMaxUint32 = 0xFFFF'FFFF;
  return in.bytes(ring.input) && in.bytes(ring.output) && in.bytes(ring.log) &&
         ring.domid <= 0xFFFF && ring.sent <= ring.output.size() && ring.features <= kMaxUint32 &&
         ring.next_tx <= kMaxUint32 && ring.credit_refill_time <= kMaxUint32 &&
         ring.req_cons <= kMaxUint32 && ring.rsp_prod <= kMaxUint32;
}

/// Returns false if the data exceeds the capacity of a slot, or if out of memory.
bool fill_slot(SessionSlot& slot, const SavedRing& ring) {
  if (!ring.input.empty()) {
    const std::span<char> buffer = slot.input_buffer(ring.input.size());
    if (buffer.size() < ring.input.size()) return false;
    std::copy(ring.input.begin(), ring.input.end(), buffer.begin());
    slot.add_input(ring.input.size());
  }
  if (!slot.output().append(ring.output) || !slot.log().append(ring.log)) return false;
  auto progress = slot.progress();
  progress.handled = ring.handled;
  progress.out_end = slot.output().end();
  progress.log_end = slot.log().end();
  slot.publish(progress);
  slot.finish_send(ring.sent);
  slot.set_next_tx(static_cast<TxId>(ring.next_tx));
  slot.set_credit_refill_time(static_cast<std::uint32_t>(ring.credit_refill_time));
  slot.set_ring_indices(static_cast<std::uint32_t>(ring.req_cons),
                        static_cast<std::uint32_t>(ring.rsp_prod));
  return true;
}

/// Returns the output of `ring` without the watch events that are entirely unsent.
std::string without_events(const SavedRing& ring) {
  std::string result;
  for (std::size_t offset = 0; offset < ring.output.size();) {
    const auto frame = protocol::decode_outgoing_frame(ring.output.substr(offset));
    if (frame.status != protocol::DecodeStatus::kFrame)
      return result.append(ring.output.substr(offset));
    const auto type = static_cast<protocol::MessageType>(frame.header.type);
    if (offset < ring.sent || type != protocol::MessageType::kWatchEvent) {
      result.append(ring.output.substr(offset, frame.consumed));
    }
    offset += frame.consumed;
  }
  return result;
}

void close_all(SessionArea& area) {
  for (SessionSlot* slot : area.open_slots()) area.close_slot(*slot);
}

}  // namespace

SavedRings save_rings(const SessionArea& area, std::size_t max_bytes) {
  std::vector<SavedRing> rings;
  for (const SessionSlot* slot : area.open_slots()) {
    if (slot->kind() == SessionKind::kRing) rings.push_back(capture(*slot));
  }
  // Sort dom0 first, so that guests cannot displace its unread events.
  const auto order = [](const SavedRing& ring) {
    return std::pair(ring.domid != 0, max_encoded_size(ring));
  };
  std::ranges::sort(rings, {}, order);
  SavedRings saved{.bytes = {}, .omitted = rings.size()};
  std::size_t total_size = 10;  // space for the hash seed

  // Drop events before omitting rings. An omitted ring loses any partly transferred message, which
  // would leave its guest in the middle of a request or reply.
  std::size_t needed = total_size;
  for (const SavedRing& ring : rings) needed += max_encoded_size(ring);
  std::deque<std::string> outputs;
  for (auto ring = rings.rbegin(); needed > max_bytes && ring != rings.rend() && ring->domid != 0;
       ++ring) {
    const std::string& output = outputs.emplace_back(without_events(*ring));
    if (output.size() < ring->output.size()) ++saved.lost_events;
    needed -= ring->output.size() - output.size();
    ring->output = output;
  }
  std::ranges::sort(rings, {}, order);

  for (const SavedRing& ring : rings) {
    if (total_size + max_encoded_size(ring) > max_bytes) break;
    total_size += max_encoded_size(ring);
    --saved.omitted;
  }
  rings.resize(rings.size() - saved.omitted);
  if (rings.empty()) return saved;
  saved.bytes.reserve(total_size);
  append_varint(saved.bytes, area.hash_seed());
  for (const SavedRing& ring : rings) encode(saved.bytes, ring);
  return saved;
}

std::optional<std::size_t> restore_rings(std::string_view bytes, SessionArea& area) {
  VarintReader in(bytes);
  std::uint64_t hash_seed = 0;
  if (!in.varint(hash_seed)) return std::nullopt;
  std::set<ConnectionId> seen;
  std::size_t count = 0;
  while (!in.done()) {
    SavedRing ring;
    if (!decode(in, ring) || !seen.insert(ring.connection).second) {
      close_all(area);
      return std::nullopt;
    }
    const auto slot =
        area.open_slot({.connection = ring.connection,
                        .kind = SessionKind::kRing,
                        .descriptor = 0,
                        .peer = {.domid = static_cast<DomId>(ring.domid),
                                 .pid = 0,
                                 .uid = 0,
                                 .features = static_cast<std::uint32_t>(ring.features),
                                 .command = {}},
                        .ring_reset_seq = ring.reset_seq});
    if (!slot) continue;
    if (fill_slot(**slot, ring)) {
      ++count;
    } else {
      area.close_slot(**slot);
    }
  }
  area.set_hash_seed(hash_seed);  // keys the hashes in the transaction logs
  return count;
}

}  // namespace vxs::daemon
