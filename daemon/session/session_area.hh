// The memory in which connections outlive the process (docs/architecture.md, "Sessions"): a memfd
// that the supervisor keeps, with a slot per connection. Begin here; then session_slot.hh.
//
// Only the next process on the same machine reads it, so it is never synced to a disk.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include <tl/expected.hpp>

#include "daemon/host/process/descriptor.hh"
#include "daemon/session/area_file.hh"
#include "daemon/session/layout.hh"
#include "daemon/session/session_slot.hh"
#include "protocol/ids.hh"

namespace vxs::daemon {

/// One thread. One process at a time: the next one calls adopt() when the last one is dead or does
/// not use the area any more.
class SessionArea {
 public:
  /// Sizes of a new area. Only pages in use cost memory, but address space is reserved for all of
  /// it: 3 * (output_limit + log_limit) + 16 KiB per slot, 960 GiB by default.
  struct Options {
    std::uint32_t slots = 8192;                     ///< at most 2^20 - 1
    std::uint64_t output_limit = 32 * 1024 * 1024;  ///< bytes a connection's output may hold
    std::uint64_t log_limit = 8 * 1024 * 1024;      ///< and the log of its transactions
    /// No other process will adopt it. Sockets are read and written by cheaper system calls, which
    /// do not keep the counts that another process would need.
    bool is_private = false;
  };
  /// Error: a sentence for the log.
  [[nodiscard]] static tl::expected<std::unique_ptr<SessionArea>, std::string> create(
      const Options& options);
  /// Continues with the area of the last process. Counts the bytes that it had sent and not noted;
  /// SessionSlot::attach() does the same for received ones. Frees damaged slots and names them in
  /// damage(). Error: `fd` is no session area, has another layout, or its header is damaged.
  [[nodiscard]] static tl::expected<std::unique_ptr<SessionArea>, std::string> adopt(
      process::Descriptor fd);

  SessionArea(const SessionArea&) = delete;
  SessionArea& operator=(const SessionArea&) = delete;
  /// Destroys the SessionSlot objects, but leaves the slots open for the next process.
  ~SessionArea();

  /// The memfd, for the supervisor. It is closed with this object; dup() it to keep it longer.
  [[nodiscard]] int fd() const noexcept { return file_.fd(); }
  /// One line per slot that adopt() freed.
  [[nodiscard]] const std::vector<std::string>& damage() const noexcept { return damage_; }

  struct NewSlot {
    ConnectionId connection = 0;
    SessionKind kind = SessionKind::kSocket;
    std::uint64_t descriptor = 0;
    SessionPeer peer;
    Seq ring_begun = 0;      ///< SessionSlot::ring_begun()
    bool host_ring = false;  ///< the ring of the store domain or the control domain
  };
  /// A slot for a new connection, valid until close_slot(). Its streams are empty and begin at
  /// position 0. Errors: ENOSPC: has_room() is false; ENOMEM.
  [[nodiscard]] tl::expected<SessionSlot*, int> open_slot(const NewSlot& slot);
  /// Frees the slot, by one store. `slot` is destroyed.
  void close_slot(SessionSlot& slot) noexcept;
  /// All open slots, by index.
  [[nodiscard]] std::vector<SessionSlot*> open_slots() const;
  [[nodiscard]] std::uint32_t open_count() const noexcept { return open_; }
  [[nodiscard]] std::uint32_t slot_count() const noexcept { return header().slots; }
  /// Open slots that belong to rings.
  [[nodiscard]] std::uint32_t ring_count() const noexcept { return rings_; }
  /// A guest gets no slot once this many rings have one. The other slots, an eighth of all but more
  /// in a very small area, are reserved for socket clients and host rings.
  [[nodiscard]] std::uint32_t ring_limit() const noexcept {
    return slot_count() - std::clamp<std::uint32_t>(8, slot_count() / 8, slot_count() / 4);
  }
  /// Whether open_slot() has a slot for a guest's ring, or else for a client or host ring.
  [[nodiscard]] bool has_room(bool for_guest) const noexcept {
    return open_ < slot_count() && (!for_guest || rings_ < ring_limit());
  }

  // --- for the whole daemon --------------------------------------------------
  /// All watch events of the records up to this one are in the outputs of their connections.
  [[nodiscard]] Seq published_seq() const noexcept { return header().published_seq; }
  void set_published_seq(Seq seq) noexcept {
    session_layout::store_word(header().published_seq, seq);
  }
  /// A secret random number, the key of the hashes in the transactions' logs. 0 in a new area.
  [[nodiscard]] std::uint64_t tag() const noexcept { return header().tag; }
  void set_tag(std::uint64_t tag) noexcept { session_layout::store_word(header().tag, tag); }
  /// How often the area was adopted.
  [[nodiscard]] std::uint64_t restarts() const noexcept { return header().restarts; }

  // --- poison ----------------------------------------------------------------
  /// Notes which request is being carried out, by one store, so that the next process knows it if
  /// this one dies of it. `ordinal` is the request's number within its connection.
  void begin_request(const SessionSlot& slot, std::uint64_t ordinal) noexcept {
    const bool again = crash_ && crash_->slot == slot.index() && crash_->ordinal == ordinal;
    session_layout::store_word(
        header().in_flight,
        session_layout::in_flight(slot.index(), again ? crash_->count : 0, ordinal));
  }
  /// The request was carried out. One store.
  void end_request() noexcept { session_layout::store_word(header().in_flight, 0); }

  struct Crash {
    std::uint32_t slot = 0;     ///< index
    std::uint64_t ordinal = 0;  ///< number of the request
    unsigned count = 0;         ///< deaths in a row while it was carried out, 15 at most
  };
  /// After adopt(): the request that the last process was carrying out when it died, if any. A
  /// process that dies before its first begin_request() is not counted.
  [[nodiscard]] const std::optional<Crash>& crash() const noexcept { return crash_; }

 private:
  explicit SessionArea(AreaFile file);
  [[nodiscard]] session_layout::Header& header() const noexcept { return *header_; }
  [[nodiscard]] std::span<std::uint32_t> states() const noexcept {
    return {reinterpret_cast<std::uint32_t*>(file_.at(session_layout::kStatesOffset)),
            header().slots};
  }
  [[nodiscard]] session_layout::Geometry geometry() const noexcept;
  [[nodiscard]] SessionSlot& slot(std::uint32_t index);
  void adopt_slots();
  void give_back_free_slots() noexcept;
  void adopt_crash();

  AreaFile file_;
  session_layout::Header* header_;
  bool private_ = false;
  std::vector<std::unique_ptr<SessionSlot>> slots_;  ///< by index; nullptr where never needed
  std::vector<std::uint32_t> free_;                  ///< free slots without memory
  std::vector<std::uint32_t> warm_;                  ///< free slots that kept some pages
  std::uint32_t open_ = 0;
  std::uint32_t rings_ = 0;
  std::vector<std::string> damage_;
  std::optional<Crash> crash_;
};

}  // namespace vxs::daemon
