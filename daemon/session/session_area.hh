// The session area: shared memory that preserves connections across daemon restarts
// (docs/explanation/architecture.md, "Sessions"). It is a memfd, held open by the supervisor, with
// one slot per connection (see session_slot.hh).
//
// Only the next process on the same machine reads the area, so it is never synced to disk.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "daemon/session/area_file.hh"
#include "daemon/session/crash_ledger.hh"
#include "daemon/session/layout.hh"
#include "daemon/session/session_slot.hh"
#include "protocol/ids.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Allocates and owns the slots. Not thread-safe. Only one process may use an area at a time: the
/// next process calls adopt() after the previous one has exited or stopped using it.
class SessionArea {
 public:
  /// Dimensions of a new area. Only pages in use consume memory. Each slot takes 2 KiB of address
  /// space, and about 3 * (output_limit + log_limit) bytes of the sparse file.
  struct Options {
    std::uint32_t slots = 65536;                    ///< at most 2^20 - 1
    std::uint64_t output_limit = 32 * 1024 * 1024;  ///< maximum output per connection, in bytes
    std::uint64_t log_limit = 8 * 1024 * 1024;      ///< maximum transaction log size, in bytes
  };
  /// Creates an empty area. The error is a message for the log.
  [[nodiscard]] static Result<std::unique_ptr<SessionArea>> create(const Options& options);
  /// Adopts the area of the previous process, and accounts for bytes that it had sent but not yet
  /// recorded. SessionSlot::attach() does the same for received bytes. Corrupt slots are freed and
  /// reported by corruption_messages(). Fails if `fd` is not a session area, has an unsupported
  /// layout or has a corrupt header. If `requires_all`, it also fails instead of freeing a slot, so
  /// that another process can still adopt that slot.
  [[nodiscard]] static Result<std::unique_ptr<SessionArea>> adopt(Descriptor fd,
                                                                  bool requires_all = false);

  SessionArea(const SessionArea&) = delete;
  SessionArea& operator=(const SessionArea&) = delete;
  /// Destroys the SessionSlot objects, but leaves the slots open for the next process.
  ~SessionArea();

  /// The memfd, to be passed to the supervisor. The destructor closes it; use dup() to keep it
  /// open.
  [[nodiscard]] int fd() const noexcept { return file_.fd(); }
  /// One message for each corrupt slot that adopt() freed.
  [[nodiscard]] const std::vector<std::string>& corruption_messages() const noexcept {
    return corruption_messages_;
  }

  struct NewSlot {
    ConnectionId connection = 0;
    SessionKind kind = SessionKind::kSocket;
    std::uint64_t descriptor = 0;
    SessionPeer peer;
    Seq ring_reset_seq = 0;  ///< see SessionSlot::ring_reset_seq()
    bool host_ring = false;  ///< true for the ring of the store domain or control domain
  };
  /// Allocates a slot for a new connection. The slot is valid until close_slot(), and its streams
  /// start empty at position 0. Errors: ENOSPC if has_free_slot() is false; ENOMEM.
  [[nodiscard]] Result<SessionSlot*, int> open_slot(const NewSlot& slot);
  /// Frees the slot with a single store. `slot` must not be used afterwards.
  void close_slot(SessionSlot& slot) noexcept;
  /// Returns all open slots in index order.
  [[nodiscard]] std::vector<SessionSlot*> open_slots() const;
  [[nodiscard]] std::uint32_t open_count() const noexcept { return open_count_; }
  [[nodiscard]] std::uint32_t slot_count() const noexcept { return header().slots; }
  /// Number of open slots that belong to rings.
  [[nodiscard]] std::uint32_t ring_count() const noexcept { return ring_count_; }
  /// Guests are refused a slot once this many rings have one. The remaining slots (one eighth, or
  /// more in a very small area) are reserved for socket clients and host rings.
  [[nodiscard]] std::uint32_t ring_limit() const noexcept {
    return slot_count() - std::clamp<std::uint32_t>(8, slot_count() / 8, slot_count() / 4);
  }
  /// Returns whether open_slot() has a slot available for a guest ring (if `for_guest`) or for a
  /// socket client or host ring.
  [[nodiscard]] bool has_free_slot(bool for_guest) const noexcept {
    return open_count_ < slot_count() && (!for_guest || ring_count_ < ring_limit());
  }

  // --- daemon-wide state -----------------------------------------------------
  /// The watch events of all records up to this sequence number have been published in the output
  /// streams of their connections.
  [[nodiscard]] Seq published_seq() const noexcept { return header().published_seq; }
  void set_published_seq(Seq seq) noexcept {
    session_layout::store_word(header().published_seq, seq);
  }
  /// A random secret that keys the hashes in the transaction logs. 0 in a new area.
  [[nodiscard]] std::uint64_t hash_seed() const noexcept { return header().hash_seed; }
  void set_hash_seed(std::uint64_t hash_seed) noexcept {
    session_layout::store_word(header().hash_seed, hash_seed);
  }
  /// Number of times that the area has been adopted.
  [[nodiscard]] std::uint64_t restarts() const noexcept { return header().restarts; }

  // --- poison request detection ----------------------------------------------
  /// Records, with a single store, which request is executing, so that the next process can
  /// identify it after a crash. `ordinal` is the number of the request within its connection.
  void begin_request(const SessionSlot& slot, std::uint64_t ordinal) noexcept {
    const bool is_retry = crash_ && crash_->slot == slot.index() && crash_->ordinal == ordinal;
    session_layout::store_word(
        header().in_flight,
        session_layout::in_flight(slot.index(), is_retry ? crash_->count : 0, ordinal));
  }
  /// Records, with a single store, that the request has finished executing.
  void end_request() noexcept { session_layout::store_word(header().in_flight, 0); }

  struct Crash {
    std::uint32_t slot = 0;     ///< slot index
    std::uint64_t ordinal = 0;  ///< number of the request within its connection
    unsigned count = 0;         ///< consecutive crashes during this request; saturates at 15
  };
  /// After adopt(), returns the request that the previous process was executing when it crashed, if
  /// any. A process that crashes before its first begin_request() is not counted.
  [[nodiscard]] const std::optional<Crash>& crash() const noexcept { return crash_; }
  /// Clears crash(), because the request was not the cause.
  void acquit_request() noexcept {
    crash_.reset();
    end_request();
  }
  /// The crashes per domain. Valid for the lifetime of this object.
  [[nodiscard]] CrashLedger crash_ledger() noexcept { return CrashLedger(header().crashes); }

 private:
  explicit SessionArea(AreaFile file);
  [[nodiscard]] session_layout::Header& header() const noexcept { return *header_; }
  [[nodiscard]] std::span<std::uint32_t> states() const noexcept {
    return {reinterpret_cast<std::uint32_t*>(file_.at(session_layout::kStatesOffset)),
            header().slots};
  }
  [[nodiscard]] session_layout::Geometry geometry() const noexcept;
  [[nodiscard]] SessionSlot& slot(std::uint32_t index);
  /// Returns a free slot whose block and state word are allocated, or nullopt if out of memory.
  [[nodiscard]] std::optional<std::uint32_t> take_free_slot();
  [[nodiscard]] Result<void> adopt_slots(bool requires_all);
  void release_unused_pages();
  /// Sets `crash_` if the previous process crashed while executing a request.
  void adopt_crash();

  AreaFile file_;
  session_layout::Header* header_;
  SessionRegion::Pool pool_{file_};
  /// By index, up to Header::used_slots; nullptr if this process has not used the slot.
  std::vector<std::unique_ptr<SessionSlot>> slots_;
  std::vector<std::uint32_t> free_slots_;  ///< free slots whose pages were released
  std::vector<std::uint32_t> warm_slots_;  ///< free slots that retain a few pages
  std::uint32_t open_count_ = 0;
  std::uint32_t ring_count_ = 0;
  std::vector<std::string> corruption_messages_;
  std::optional<Crash> crash_;
};

}  // namespace vxs::daemon
