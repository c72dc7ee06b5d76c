// A single Xenstore ring: its shared page, its event channel, and the framing of messages on it.
// This class does no dispatching or scheduling; RingServer (ring_server.hh) decides when a ring is
// read and written.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/outbox.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/transport/session.hh"
#include "daemon/xen/hypervisor.hh"
#include "protocol/ring_page.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

/// The result of Ring::receive().
enum class RingInput : std::uint8_t {
  kMessage,   ///< a complete request was consumed
  kNeedMore,  ///< no complete request is available yet
  kBadIndex,  ///< invalid ring indices (A17: error 2)
  kTooLong,   ///< oversized request (A7, A17: error 3)
};

/// The result of Ring::send().
enum class RingOutput : std::uint8_t {
  kDone,      ///< all sendable output was written
  kFull,      ///< the ring is full until the guest reads
  kMore,      ///< the limit for one turn was reached, and output remains
  kBadIndex,  ///< invalid ring indices (A17: error 2)
};

/// Partially received requests and unsent output are stored in the ring's session. Not thread-safe.
class Ring {
 public:
  Ring(DomId domid, std::unique_ptr<RingPage> page);

  [[nodiscard]] DomId domid() const noexcept { return domid_; }
  [[nodiscard]] protocol::RingPageView page() const noexcept { return view_; }
  /// Returns false after close().
  [[nodiscard]] bool open() const noexcept { return page_ != nullptr; }
  /// Unmaps the page. Only open() may be called afterwards.
  void close() noexcept { page_.reset(); }

  /// Tries to read one request. On kMessage, `frame` holds the request until the next call, and
  /// req_cons has been advanced in the page. A request that fits in the ring is left there until it
  /// is complete, so that any successor can read it if this daemon crashes or exits.
  [[nodiscard]] RingInput receive(protocol::DecodeResult& frame);
  /// Returns whether receive() would find new data or a protocol violation.
  [[nodiscard]] bool has_input() const noexcept;
  /// Returns whether the ring holds an incomplete request. The guest may not signal when it writes
  /// the rest: Linux signals only when it writes to an empty ring.
  [[nodiscard]] bool has_incomplete_request() const noexcept { return last_available_ > 0; }
  /// Returns whether the next frame is larger than the free space in a ring that is not full. The
  /// guest may not signal when it frees space: Linux signals only when it reads from a full ring.
  [[nodiscard]] bool needs_space() const noexcept { return needs_space_; }

  /// Return whether a request has been partly consumed, or a reply partly written. Only this daemon
  /// then has the other part of the message.
  [[nodiscard]] bool mid_request() const noexcept { return session->has_input(); }
  [[nodiscard]] bool mid_reply() const noexcept { return frame_remaining_ > 0; }
  /// Number of unwritten bytes of a partly written reply.
  [[nodiscard]] std::size_t frame_remaining() const noexcept { return frame_remaining_; }

  /// Copies sendable output to the ring, up to a few times the ring size. A frame that fits in the
  /// ring is written in full or not at all, so that a crash does not leave the guest with half a
  /// reply.
  [[nodiscard]] RingOutput send(Outbox& outbox);

  /// Zeroes the indices and discards partial messages (F2, F3, A20). The session must already have
  /// been reset.
  void reset_streams();

  /// Reconciles the daemon's indices in the page with the slot, including bytes that the previous
  /// process had transferred but not yet recorded. As always, indices that the guest has changed
  /// take precedence. Call it before the first turn unless the ring is being reset. Returns false
  /// if it is impossible to determine what was sent to the guest.
  [[nodiscard]] bool restore_indices();
  /// Restores the state of a partly written reply. Call it after restore_indices(), once the
  /// connection's outbox is attached to the slot.
  void restore_partial_reply() { frame_remaining_ = session->partial_message_remaining(); }

  // --- managed by RingServer -------------------------------------------------
  std::unique_ptr<Session> session;  ///< nullptr until the ring is served
  bool needs_resume = false;         ///< the session was inherited and has not been resumed yet
  bool restore_failed = false;       ///< restore_indices() returned false
  std::optional<Port> port;          ///< local port; nullopt if binding failed
  Connection* connection = nullptr;  ///< nullptr until the ring is served
  bool masked = false;               ///< the port fired and has not been unmasked yet
  bool throttled = false;
  bool queued = false;       ///< waiting for a turn
  std::int64_t used_us = 0;  ///< total duration of the ring's turns
  /// the last turn used at least half of the time slice, or a large commit is pending
  bool is_slow = false;
  bool needs_notify = false;  ///< an index moved; signal the guest at the end of the loop iteration
  bool in_notify_list = false;  ///< listed in RingServer::notify_list_
  /// Monotonic time of the next poll, if the guest may make progress without signalling.
  std::optional<std::int64_t> poll_at_us;
  unsigned poll_count = 0;  ///< consecutive polls without progress

 private:
  /// Moves the next `count` request bytes from the ring to the slot. Returns false if out of
  /// memory.
  [[nodiscard]] bool consume(protocol::RingReader& reader, std::size_t count);
  /// Returns how much of `bytes` to write into `capacity` bytes of free space: whole frames only,
  /// or part of a frame that is larger than the ring.
  [[nodiscard]] std::size_t writable_size(std::string_view bytes, std::size_t capacity);

  DomId domid_;
  std::unique_ptr<RingPage> page_;
  protocol::RingPageView view_;

  bool needs_space_ = false;
  /// Unwritten bytes of the frame at the front of the outbox; 0 between frames.
  std::size_t frame_remaining_ = 0;
  /// Number of unread bytes in the ring when receive() last found an incomplete request.
  std::uint32_t last_available_ = 0;
};

}  // namespace vxs::daemon
