// Manages the sessions of all connections, each of which has a slot in the session area.
//
// The supervisor holds the area and the sockets, so that connections survive a daemon restart.
//
// A connection is closed in this order: shutdown(), free the slot, release the supervisor's
// descriptor, close(). A descriptor without a slot therefore belongs to a new or a closing client,
// and a slot without a descriptor occurs only if the supervisor lost the descriptor. Slots can also
// be lost, through corruption or a layout change. The socket's peek offset then distinguishes a new
// client from one that is in mid-stream.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/server/connection/connection.hh"
#include "daemon/session/session_area.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/reply_waits.hh"
#include "daemon/transport/saved_rings.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"
#include "transactions/reply_hash.hh"

namespace vxs::daemon {

/// The name under which the supervisor holds the session area.
inline constexpr const char* kSessionAreaName = "wire-area";

/// Owns the session area. Not thread-safe.
class Sessions {
 public:
  /// Adopts the session area and client sockets in `inherited_state`, leaving its other descriptors
  /// in place, or creates a new area. Call store_area() afterwards. The error is a message for the
  /// administrator.
  ///
  /// `supervisor` must outlive this object. With
  /// `adopt_only`, a missing or corrupt area is an error, and the descriptors held by the
  /// supervisor are left unchanged.
  [[nodiscard]] static Result<std::unique_ptr<Sessions>> open(
      supervisor::Client& supervisor, supervisor::InheritedState& inherited_state,
      bool adopt_only = false);

  /// Creates an area with a random hash seed and as many slots as the resource limits allow. The
  /// error is a message for the administrator.
  [[nodiscard]] static Result<std::unique_ptr<SessionArea>> create_area();

  /// If the area is new, fills it with the rings that the previous daemon saved at sequence number
  /// `seq` (RecoveryReport::rings) and only then passes it to the supervisor. The next process thus
  /// finds either an area with all rings, or no area and the same saved rings. Returns the number
  /// of rings restored, or nullopt if `saved` is malformed. Call it once, after recovery and before
  /// this start is recorded in the journal.
  std::optional<std::size_t> store_area(std::string_view saved, Seq seq);
  /// Returns whether the unclaimed ring slots were restored from a checkpoint by store_area().
  [[nodiscard]] bool restored_from_checkpoint() const noexcept { return restored_from_checkpoint_; }
  /// Serialises all rings for the final checkpoint. store_area() restores them.
  [[nodiscard]] SavedRings save(std::size_t max_bytes) const {
    return save_rings(*area_, max_bytes);
  }

  /// Wraps an existing area, for tests that drive a transport in their own process.
  [[nodiscard]] static std::unique_ptr<Sessions> from_area(std::unique_ptr<SessionArea> area,
                                                           supervisor::InheritedState clients = {});

  /// Closes all restored socket clients and returns their number. Used when the store state that
  /// their slots refer to has been lost, so that they cannot resume transparently.
  std::size_t close_all_clients();

  /// A client that was connected when the previous process exited.
  struct RestoredClient {
    SessionSlot* slot;
    Descriptor fd;
  };
  /// Returns the clients to resume, and closes any socket slot whose descriptor is missing. Call it
  /// once.
  [[nodiscard]] std::vector<RestoredClient> take_restored_clients();
  /// Returns the inherited sockets that no process has received from yet, keyed by client number.
  /// Closes the other sockets that have no slot, because their offset within a request or reply is
  /// unknown. Call it once, after take_restored_clients().
  [[nodiscard]] std::map<std::uint64_t, Descriptor> take_new_clients();
  /// Returns true if close_all_clients() or take_new_clients() has disconnected a client.
  [[nodiscard]] bool has_dropped_clients() const noexcept { return has_dropped_clients_; }

  /// Maximum number of socket clients. The remaining slots are reserved for guests.
  [[nodiscard]] std::uint32_t max_clients() const noexcept { return area_->slot_count() / 4 * 3; }
  /// Returns whether a slot is free for another socket client. The last two slots are reserved for
  /// the rings of the store domain and the control domain, which may be attached late.
  [[nodiscard]] bool has_free_slot() const noexcept {
    return area_->open_count() + 2 < area_->slot_count();
  }
  /// Allocates a slot for a new client whose descriptor is named "client-<number>". Returns nullptr
  /// if out of slots or memory.
  [[nodiscard]] SessionSlot* add(const Connection::Peer& peer, std::uint64_t number);
  /// Closes a client's socket, frees its slot and releases the supervisor's descriptor.
  void close_client(SessionSlot& slot, Descriptor fd);
  /// Closes a client that has no slot and releases the supervisor's descriptor.
  void reject(std::uint64_t number, Descriptor fd);

  // --- rings -------------------------------------------------------------------
  // A ring has no descriptor. Its slot is identified by the connection ID stored in the domain's
  // record. Slots from the previous process remain unclaimed until take_ring() or
  // close_unclaimed_rings().

  /// Returns whether the ring of `domid` has an unclaimed slot or can get a new one. `host_ring` is
  /// true for the ring of the store domain or the control domain.
  [[nodiscard]] bool has_slot_for(DomId domid, bool host_ring) const {
    return area_->has_free_slot(!host_ring) || unclaimed_rings_.contains(domid);
  }
  /// Returns whether the previous daemon saved the ring of `domid` at a clean shutdown and had
  /// offered `feature` on it.
  [[nodiscard]] bool was_saved_with_feature(DomId domid, std::uint32_t feature) const {
    const auto found = unclaimed_rings_.find(domid);
    return restored_from_checkpoint_ && found != unclaimed_rings_.end() &&
           (found->second->peer().features & feature) != 0;
  }
  /// Claims the slot of this connection of `domid`. Returns nullptr if there is no unclaimed slot.
  [[nodiscard]] SessionSlot* take_ring(ConnectionId connection, DomId domid);
  /// Allocates a slot for a ring. Returns nullptr if out of slots or memory.
  [[nodiscard]] SessionSlot* add_ring(const Connection::Peer& peer, Seq reset_seq,
                                      bool host_ring = false);
  void close_ring(SessionSlot& slot) { area_->close_slot(slot); }
  /// Closes all unclaimed ring slots except those for which `keep` returns true.
  void close_unclaimed_rings(const std::function<bool(const SessionSlot&)>& keep = {});

  /// The key for the hashes in the transaction logs.
  [[nodiscard]] transactions::HashKey hash_key() const noexcept {
    return {.low = area_->hash_seed(), .high = ~area_->hash_seed()};
  }
  /// Records that the watch events of all records up to `seq` have been published.
  void set_published_seq(Seq seq) { area_->set_published_seq(seq); }
  [[nodiscard]] Seq published_seq() const noexcept { return area_->published_seq(); }

  [[nodiscard]] SessionArea& area() noexcept { return *area_; }
  /// Returns the ordinal of the slot's poison request, or 0. A request is poison if it was
  /// executing during two consecutive crashes, or during four if the last was a kill by another
  /// process.
  [[nodiscard]] std::uint64_t poison_ordinal(const SessionSlot& slot) const noexcept;
  /// Call these around the replay of each journal record. A request that was executing during the
  /// crash may have appended its record, so a crash while replaying that record counts against the
  /// request. begin_replay() returns false if the request is poison. Its record must then be
  /// discarded; the client has received no reply.
  [[nodiscard]] bool begin_replay(store::RequestId request);
  void end_replay() noexcept;

  /// Returns all open slots, both of sockets and of rings.
  [[nodiscard]] std::vector<SessionSlot*> open_slots() const { return area_->open_slots(); }
  [[nodiscard]] std::uint64_t restarts() const noexcept { return area_->restarts(); }
  [[nodiscard]] std::size_t open_count() const noexcept { return area_->open_count(); }

  [[nodiscard]] ReplyWaits& reply_waits() noexcept { return reply_waits_; }

 private:
  Sessions(supervisor::Client* supervisor, std::unique_ptr<SessionArea> area);
  void release(std::uint64_t number);
  void index_unclaimed_rings();
  /// Determines which domain and request, if any, caused the previous daemon to exit.
  void attribute_exit(const supervisor::InheritedState& inherited_state);
  void take_clients(supervisor::InheritedState& inherited_state);

  supervisor::Client* supervisor_;  ///< nullptr after from_area()
  std::unique_ptr<SessionArea> area_;
  std::map<std::uint64_t, Descriptor> inherited_sockets_;  ///< client sockets, by number
  std::multimap<DomId, SessionSlot*> unclaimed_rings_;     ///< unclaimed ring slots
  bool restored_from_checkpoint_ = false;
  bool has_dropped_clients_ = false;
  DomId crashed_domid_ =
      CrashLedger::kHost;  ///< the domain that is responsible for SessionArea::crash()
  bool is_replaying_crashed_request_ = false;
  /// consecutive crashes that make a request poison; depends on the last exit status
  unsigned poison_threshold_;
  ReplyWaits reply_waits_;
};

}  // namespace vxs::daemon
