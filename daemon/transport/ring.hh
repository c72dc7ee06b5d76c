// One ring: its page, its event channel, and messages put together from the page's bytes. Knows no
// dispatcher and no queue; daemon/transport/ring_server.hh decides when it is read and written.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "daemon/server/connection.hh"
#include "daemon/server/outbox.hh"
#include "daemon/server/rings.hh"
#include "daemon/transport/session.hh"
#include "daemon/xen/hypervisor.hh"
#include "protocol/ring_page.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

/// The result of one look at the ring's requests.
enum class RingInput : std::uint8_t {
  kMessage,   ///< one whole request, taken
  kNeedMore,  ///< no whole request yet
  kBadIndex,  ///< A17: error 2
  kTooLong,   ///< A7, A17: error 3
};

/// The result of one attempt to send.
enum class RingOutput : std::uint8_t {
  kDone,      ///< nothing is left that may leave
  kFull,      ///< the guest has to read first
  kMore,      ///< enough for one turn; there is room for more
  kBadIndex,  ///< A17: error 2
};

/// One thread. The ring's session holds the part of a request that was read, and the unsent output.
class Ring {
 public:
  Ring(DomId domid, std::unique_ptr<RingPage> page);

  [[nodiscard]] DomId domid() const noexcept { return domid_; }
  [[nodiscard]] protocol::RingPageView page() const noexcept { return view_; }
  /// False after close().
  [[nodiscard]] bool open() const noexcept { return page_ != nullptr; }
  /// Unmaps the page; nothing may be asked of the ring then but open().
  void close() noexcept { page_.reset(); }

  /// Looks once at the requests. kMessage: `frame` is the next one, until the next call, and the
  /// page was told that it was taken. A request that fits the ring stays there until it is whole,
  /// so that any daemon that is killed meanwhile, or ends, finds it again.
  [[nodiscard]] RingInput receive(protocol::DecodeResult& frame);
  /// True if a look would find something new, or nonsense.
  [[nodiscard]] bool has_input() const noexcept;
  /// Part of a request lies in the ring. The guest may say nothing when it adds the rest: Linux
  /// signals only what it writes into an empty ring.
  [[nodiscard]] bool half_read() const noexcept { return seen_ > 0; }
  /// A frame waits for more room than there is. The guest may say nothing when it makes room:
  /// Linux signals only when it reads from a full ring.
  [[nodiscard]] bool short_of_room() const noexcept { return short_of_room_; }

  /// Part of a message was taken from the ring, or is in it, and only we know the rest.
  [[nodiscard]] bool mid_request() const noexcept { return session->has_input(); }
  [[nodiscard]] bool mid_reply() const noexcept { return frame_left_ > 0; }
  /// The unwritten bytes of a reply that is partly in the ring.
  [[nodiscard]] std::size_t frame_left() const noexcept { return frame_left_; }

  /// Moves what may leave into the ring, at most a few ring sizes. Frames that fit the ring are
  /// written whole or not at all: no guest is left with half a reply when the daemon dies.
  [[nodiscard]] RingOutput send(Outbox& outbox);

  /// Zeroes the indices and forgets halves of messages (F2, F3, A20). Those of its session are
  /// forgotten already.
  void reset_streams();

  /// Call it before the first turn, unless the ring is reset. Sets our indices in the page from the
  /// slot, including the bytes which an earlier process had moved and not noted. Indices that the
  /// guest changed meanwhile count, as always. False: it is unknown what the guest was sent.
  [[nodiscard]] bool take_up();
  /// After take_up(), and with the connection's output in the slot.
  void note_half_sent() { frame_left_ = session->half_sent(); }

  // --- owned by the RingServer -----------------------------------------------
  std::unique_ptr<Session> session;  ///< nullptr until it is served
  bool taken_up = false;             ///< its session is of an earlier process, and to be resumed
  bool lost_count = false;           ///< take_up() failed
  std::optional<Port> port;          ///< ours; none if binding failed
  Connection* connection = nullptr;  ///< nullptr until it is served
  bool masked = false;               ///< the port is pending and not unmasked yet
  bool paused = false;
  bool queued = false;       ///< waits for its turn
  std::int64_t used_us = 0;  ///< by its turns
  bool is_slow = false;      ///< its last one took half of a pass, or its next one will take more
  std::pair<std::int64_t, std::uint64_t> place{};  ///< in RingServer::backlog_, if queued
  bool touched = false;  ///< an index moved: the guest is to be told at the end of the pass
  bool listed = false;   ///< on the list of those
  /// When it is looked at next, for it may go on without a signal.
  std::optional<std::int64_t> look_at_us;
  unsigned looks = 0;  ///< how often it was looked at for that without success

 private:
  /// Moves the next bytes of the requests into the slot. False: no memory.
  [[nodiscard]] bool take(protocol::RingReader& reader, std::size_t count);
  /// How many bytes to write into `room`: whole frames, or a part of one that never fits.
  [[nodiscard]] std::size_t whole_frames(std::string_view bytes, std::size_t room);

  DomId domid_;
  std::unique_ptr<RingPage> page_;
  protocol::RingPageView view_;

  bool short_of_room_ = false;
  /// Bytes of the frame at the outbox's front that are not in the ring yet; 0 between frames.
  std::size_t frame_left_ = 0;
  /// The number of unread bytes when a look last found no whole request.
  std::uint32_t seen_ = 0;
};

}  // namespace vxs::daemon
