// The sessions of all connections: a slot each in the session area. Where a supervisor keeps the
// area and the sockets' descriptors, connections outlive the process. Else both are private to the
// process and end with it, so that nothing is noted for a successor: neither how many bytes the
// kernel moved, nor a client's transactions.
//
// The order in which a connection ends: shutdown(), its slot, its descriptor at the supervisor,
// close(). So a descriptor without a slot is a new client or one that ends, and a slot without a
// descriptor cannot be but after a loss of the supervisor's. Slots may be lost too (damage, another
// layout): then the socket itself tells a new client from one in the middle of its stream.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <tl/expected.hpp>

#include "daemon/host/process/descriptor.hh"
#include "daemon/server/connection.hh"
#include "daemon/session/session_area.hh"
#include "daemon/supervisor/client.hh"
#include "daemon/transport/saved_rings.hh"
#include "transactions/answer_hash.hh"

namespace vxs::daemon {

/// The area's name at the supervisor.
inline constexpr const char* kSessionAreaName = "wire-area";

/// One thread.
class Sessions {
 public:
  /// Takes up what the supervisor kept for us (`inheritance`: the area and the clients; the rest
  /// stays there), or begins an area; keep_area() follows. Errors: a sentence for the operator.
  /// `supervisor` outlives this object; nullptr: the sessions are private. `adopt_only`: no new
  /// area is begun, and one that is not whole is an error; nothing that the supervisor keeps
  /// changes.
  [[nodiscard]] static tl::expected<std::unique_ptr<Sessions>, std::string> open(
      supervisor::Client* supervisor, supervisor::Inheritance& inheritance,
      bool adopt_only = false);
  /// Whether a supervisor keeps the sessions, and accepts clients.
  [[nodiscard]] bool outlive_process() const noexcept { return supervisor_ != nullptr; }

  /// An area for as many connections as there is address space for, with a tag of its own. Errors:
  /// as open().
  [[nodiscard]] static tl::expected<std::unique_ptr<SessionArea>, std::string> begin_area(
      bool is_private = false);

  /// Call it once, after recovery and before this start is recorded. Fills a new area with the
  /// rings that the previous daemon saved at Seq `seq` (RecoveryReport::rings). Only then does the
  /// supervisor keep the area, so that the next process finds all rings, or no area and the same
  /// saved rings. Returns how many rings; nothing if `saved` cannot be read.
  std::optional<std::size_t> keep_area(std::string_view saved, Seq seq);
  /// True if the waiting rings were restored by keep_area().
  [[nodiscard]] bool were_saved() const noexcept { return were_saved_; }
  /// The reverse of keep_area(): saves all rings for the last checkpoint.
  [[nodiscard]] SavedRings save(std::size_t most) const { return save_rings(*area_, most); }

  /// The sessions of `area`, without a supervisor.
  [[nodiscard]] static std::unique_ptr<Sessions> over(std::unique_ptr<SessionArea> area);

  /// Ends what was kept: sessions are private from now on.
  static void forget_all(supervisor::Client& supervisor, supervisor::Inheritance& inheritance);

  /// The state the slots belong to is lost: no connection can go on as if nothing had happened.
  /// Ends all survivors; returns how many.
  std::size_t forget_all();

  /// A client that was connected when the last process died.
  struct Survivor {
    SessionSlot* slot;
    process::Descriptor fd;
  };
  /// Returns the clients that go on; call it once. Closes each slot whose descriptor is gone.
  [[nodiscard]] std::vector<Survivor> take_survivors();
  /// Call it once, after take_survivors(). Returns, by number, the descriptors that no process
  /// received from. Closes the others whose slots are lost, because their position within a request
  /// or reply is unknown.
  [[nodiscard]] std::map<std::uint64_t, process::Descriptor> take_newcomers();

  /// How many clients there can be. Some slots are left for guests.
  [[nodiscard]] std::uint32_t room() const noexcept { return area_->slot_count() / 4 * 3; }
  /// Whether there is a slot for one more client. The last two are left for the rings of the store
  /// domain and the control domain, which may be attached late.
  [[nodiscard]] bool has_room() const noexcept {
    return area_->open_count() + 2 < area_->slot_count();
  }
  /// A slot for a new client, whose descriptor's name is client-<number>. nullptr if there is none.
  [[nodiscard]] SessionSlot* add(const Connection::Peer& peer, std::uint64_t number);
  /// The end of a client: forgets slot and kept descriptor, and closes.
  void end(SessionSlot& slot, process::Descriptor fd);
  /// A client that never got a slot.
  void refuse(std::uint64_t number, process::Descriptor fd);

  // --- rings -------------------------------------------------------------------
  // A ring has no descriptor: its slot is matched by the number of its connection, which its
  // domain's record has. Those of the last process wait here until they are taken or forgotten.

  /// Whether the ring of `domid` has a waiting slot or can get a new one. `host_ring`: see
  /// SessionArea::NewSlot.
  [[nodiscard]] bool has_room_for(DomId domid, bool host_ring) const {
    return area_->has_room(!host_ring) || rings_.contains(domid);
  }
  /// Whether the previous daemon saved the ring of `domid` at a graceful stop, and offered it
  /// `feature`.
  [[nodiscard]] bool saved_with(DomId domid, std::uint32_t feature) const {
    const auto found = rings_.find(domid);
    return were_saved_ && found != rings_.end() && (found->second->peer().features & feature) != 0;
  }
  /// The slot that waits for this connection of `domid`, once. nullptr: none.
  [[nodiscard]] SessionSlot* take_ring(ConnectionId connection, DomId domid);
  /// One for a ring that has none. nullptr: there is no room.
  [[nodiscard]] SessionSlot* add_ring(const Connection::Peer& peer, Seq begun,
                                      bool host_ring = false);
  void end_ring(SessionSlot& slot) { area_->close_slot(slot); }
  /// Forgets those that wait, but for those that `stays` says.
  void forget_rings(const std::function<bool(const SessionSlot&)>& stays = {});

  /// The key of the hashes in the transactions' logs.
  [[nodiscard]] transactions::HashKey hash_key() const noexcept {
    return {.low = area_->tag(), .high = ~area_->tag()};
  }
  /// Every event of records up to `seq` is published.
  void published(Seq seq) { area_->set_published_seq(seq); }
  [[nodiscard]] Seq published_seq() const noexcept { return area_->published_seq(); }

  [[nodiscard]] SessionArea& area() noexcept { return *area_; }
  /// The ordinal of the slot's request that is poison, 0 if none is: it was being carried out in
  /// two crashes in a row, or, where the last was a SIGKILL, in four.
  [[nodiscard]] std::uint64_t poison_in(const SessionSlot& slot) const noexcept;

  /// All open slots, of sockets and of rings.
  [[nodiscard]] std::vector<SessionSlot*> open_slots() const { return area_->open_slots(); }
  [[nodiscard]] std::uint64_t restarts() const noexcept { return area_->restarts(); }
  [[nodiscard]] std::size_t open_count() const noexcept { return area_->open_count(); }

 private:
  Sessions(supervisor::Client* supervisor, std::unique_ptr<SessionArea> area);
  void release(std::uint64_t number);
  void find_rings();
  void take_clients(supervisor::Inheritance& inheritance);

  supervisor::Client* supervisor_;  ///< nullptr: the sessions are private
  std::unique_ptr<SessionArea> area_;
  std::map<std::uint64_t, process::Descriptor> inherited_;  ///< clients, by number
  std::multimap<DomId, SessionSlot*> rings_;                ///< slots that no ring has taken yet
  bool were_saved_ = false;
  unsigned poison_deaths_;  ///< so many make a request poison, after a death like the last one
};

}  // namespace vxs::daemon
