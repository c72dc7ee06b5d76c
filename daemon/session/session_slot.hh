// The memory of one connection that outlives the process: input, output, how far both are, and the
// log of open transactions.
//
// Three rules keep it exact when the process is killed between any two instructions:
// 1. The kernel counts the bytes that it moves, within the same system call. For sent
//    bytes it writes the count into the slot (msg_len of sendmmsg()); for received bytes the socket
//    has it. A private area needs no counts and uses send(), which is cheaper.
// 2. Values that belong together change by one store: publish().
// 3. Published bytes are never overwritten.
#pragma once

#include <cassert>
#include <cstdint>
#include <span>
#include <string_view>

#include <tl/expected.hpp>

#include "daemon/session/area_file.hh"
#include "daemon/session/layout.hh"
#include "daemon/session/session_stream.hh"
#include "protocol/ids.hh"

namespace vxs::daemon {

enum class SessionKind : std::uint32_t { kSocket = 1, kRing = 2 };

/// The client at the other end when the slot was opened.
struct SessionPeer {
  DomId domid = 0;
  std::int32_t pid = 0;
  std::uint32_t uid = 0;
  std::uint32_t features = 0;
  std::string_view command;  ///< at most 15 bytes are kept, up to the first NUL
};

/// The SessionArea makes and owns it. One thread.
class SessionSlot {
 public:
  SessionSlot(const SessionSlot&) = delete;
  SessionSlot& operator=(const SessionSlot&) = delete;

  // --- who -------------------------------------------------------------------
  [[nodiscard]] std::uint32_t index() const noexcept { return index_; }
  [[nodiscard]] ConnectionId connection() const noexcept { return control_->connection; }
  [[nodiscard]] SessionKind kind() const noexcept {
    return static_cast<SessionKind>(control_->kind);
  }
  /// The supervisor keeps the connection's descriptor under the name "client-<n>", with this n.
  [[nodiscard]] std::uint64_t descriptor() const noexcept { return control_->descriptor; }
  /// `command` points into the slot.
  [[nodiscard]] SessionPeer peer() const noexcept;
  void set_command(std::string_view command) noexcept;
  void set_features(std::uint32_t features) noexcept { control_->features = features; }
  [[nodiscard]] TxId next_tx() const noexcept { return static_cast<TxId>(control_->next_tx); }
  /// Takes effect at once, without publish(), so that no transaction id is given twice.
  void set_next_tx(TxId next) noexcept { session_layout::store_word(control_->next_tx, next); }

  // --- how far ---------------------------------------------------------------
  /// What publish() changes by one store. Positions count the bytes of a stream since it began.
  struct Progress {
    std::uint64_t in_begin = 0;   ///< the input before this was handled
    std::uint64_t handled = 0;    ///< number of the last request whose reply is in the output
    std::uint64_t out_begin = 0;  ///< where a message begins, at or before sent()
    std::uint64_t out_end = 0;    ///< the output before this may leave, and outlives the process
    std::uint64_t log_begin = 0;
    std::uint64_t log_end = 0;
  };
  /// What was published last.
  [[nodiscard]] Progress progress() const noexcept;
  /// REQUIRES: no value falls, except after output().rewrite() or log().rewrite(); in_begin <=
  /// in_end(), out_begin <= sent(), out_end <= output().end(), log_begin <= log_end <= log().end().
  /// If out_begin is below output().begin(), that is used instead. The log gives its memory back
  /// when it is empty (log_begin == log_end == log().end()).
  void publish(const Progress& progress) noexcept;

  // --- input -----------------------------------------------------------------
  /// After SessionArea::adopt(), before the input is used: counts the bytes that the last process
  /// had received and not noted. Errors: EBADMSG: the counts contradict each other, so close the
  /// connection; others: `fd` is not a unix socket.
  [[nodiscard]] tl::expected<void, int> attach(int fd);
  /// Whether any process has received from this socket with the help of a slot. If that slot is
  /// lost, the position of the socket's next byte within a request is unknown.
  [[nodiscard]] static bool has_received(int fd) noexcept;
  /// Receives at most 8 KiB, without waiting. Returns how many bytes came; 0: the peer sends no
  /// more. Views of the input become invalid, because it may be moved. The first call includes
  /// attach(). Errors:
  /// - those of attach(), and EAGAIN;
  /// - ENOBUFS: no room until more input is published as handled. This cannot happen if at most one
  ///   message is not;
  /// - ENOMEM: try again later, nothing is lost;
  /// - ECONNRESET: the peer closed without reading everything. All that it sent has come, and the
  ///   next call returns 0;
  /// - others: the connection is broken.
  [[nodiscard]] tl::expected<std::size_t, int> receive(int fd);
  [[nodiscard]] std::uint64_t in_end() const noexcept { return control_->in_end; }
  /// The bytes from position `from` on. REQUIRES: progress().in_begin <= from <= in_end().
  [[nodiscard]] std::string_view input(std::uint64_t from) const noexcept {
    assert(progress().in_begin <= from && from <= in_end());
    return {block_ + session_layout::kControlSize + (from - control_->in_origin),
            control_->in_end - from};
  }
  /// For rings: memory for up to `wanted` bytes of input. Copy n bytes into it, then call
  /// add_input(n), which adds them by one store. Views of the input become invalid. The result is
  /// shorter than `wanted` if there is not enough room, and empty if there is no memory.
  [[nodiscard]] std::span<char> input_room(std::size_t wanted = session_layout::kInputSize);
  void add_input(std::size_t count) noexcept {
    session_layout::store_word(control_->in_end, control_->in_end + count);
  }

  // --- output ----------------------------------------------------------------
  [[nodiscard]] SessionStream& output() noexcept { return output_; }
  [[nodiscard]] const SessionStream& output() const noexcept { return output_; }
  /// The position of the next byte to send.
  [[nodiscard]] std::uint64_t sent() const noexcept { return control_->out_sent; }
  /// The bytes that may leave now: from sent() to the published end.
  [[nodiscard]] std::string_view sendable() const noexcept;
  /// Sends the sendable() bytes, without waiting and without SIGPIPE. Returns how many were sent; 0
  /// if there were none. output().view() still shows them until all are sent and
  /// output().forget_dead() or the next append() is called. Errors: EAGAIN; others: the peer reads
  /// no more.
  [[nodiscard]] tl::expected<std::size_t, int> send(int fd);
  /// Counts all sendable() bytes as sent, because the peer reads no more.
  void discard_sendable() noexcept {
    session_layout::store_word(control_->out_sent, output_.published_end());
  }

  /// For rings: call it before the next `count` bytes are copied to the page. If the process dies
  /// before finish_send(), the next one knows that they may have been copied.
  void begin_send(std::size_t count) noexcept;
  /// `count` bytes were copied.
  void finish_send(std::size_t count) noexcept {
    session_layout::store_word(control_->out_sent, control_->out_sent + count);
    control_->send_length = 0;
  }
  /// After SessionArea::adopt(): the `count` of a begin_send() without finish_send(); else 0. The
  /// caller finds out how many bytes were copied and calls finish_send().
  [[nodiscard]] std::size_t unfinished_send() const noexcept;

  // --- rings -----------------------------------------------------------------
  /// Our two indices of the ring's page. They are computed from the positions, so that one store
  /// changes a position and its index.
  [[nodiscard]] std::uint32_t req_cons() const noexcept {
    return static_cast<std::uint32_t>(control_->in_end - control_->ring_in_origin);
  }
  [[nodiscard]] std::uint32_t rsp_prod() const noexcept {
    return static_cast<std::uint32_t>(control_->out_sent - control_->ring_out_origin);
  }
  /// Sets both indices for the present positions. These are two stores. If the process dies between
  /// them while a ring is reset, the next one finds the reset in the journal and repeats it.
  void set_ring_indices(std::uint32_t req_cons, std::uint32_t rsp_prod) noexcept;
  /// Adds `count` bytes to the input that were copied from the ring. Then write req_cons() to the
  /// page, and call finish_taking(). If the process dies in between, the page may have the old
  /// index.
  void begin_taking(std::size_t count) noexcept {
    session_layout::store_word(control_->ring_taking, count);
    add_input(count);
  }
  void finish_taking() noexcept { session_layout::store_word(control_->ring_taking, 0); }
  /// After SessionArea::adopt(): the `count` of a begin_taking() without finish_taking(); else 0.
  [[nodiscard]] std::uint32_t unfinished_taking() const noexcept {
    return static_cast<std::uint32_t>(control_->ring_taking);
  }
  /// The record of the last introduction or reset of the ring that was completed in slot and page.
  /// 0: none was. If the journal has a newer one, the next process repeats it.
  [[nodiscard]] Seq ring_begun() const noexcept { return control_->ring_begun; }
  void set_ring_begun(Seq seq) noexcept { session_layout::store_word(control_->ring_begun, seq); }
  /// Account::credits_back() of the ring's domain. 0: it has all its credits.
  [[nodiscard]] std::uint32_t credits_back() const noexcept { return control_->credits_back; }
  void set_credits_back(std::uint32_t when) noexcept {
    session_layout::store_word(control_->credits_back, when);
  }

  // --- open transactions -----------------------------------------------------
  [[nodiscard]] SessionStream& log() noexcept { return log_; }
  [[nodiscard]] const SessionStream& log() const noexcept { return log_; }

 private:
  friend class SessionArea;

  SessionSlot(const AreaFile& file, std::uint32_t index, std::uint64_t block, std::uint64_t data,
              std::uint64_t output_limit, std::uint64_t log_limit, bool is_private) noexcept;
  /// Prepares a free slot for a new connection. The area has given its control page memory.
  void initialize() noexcept;
  /// For SessionArea::adopt(): counts the bytes that were sent and not noted, and opens the
  /// streams.
  void take_up() noexcept;
  /// Gives back the memory of a free slot. `keep_some`: all but a few pages, for the next
  /// connection.
  void release(bool keep_some) noexcept;
  void prepare_kernel_words() noexcept;
  [[nodiscard]] std::size_t make_input_room() noexcept;
  [[nodiscard]] tl::expected<void, int> count_anew(int fd);

  const AreaFile* file_;
  std::uint32_t index_;
  std::uint64_t block_offset_;
  char* block_;
  session_layout::Control* control_;
  SessionStream output_;
  SessionStream log_;
  bool block_reserved_ = false;  ///< the whole block has memory, not only its control page
  bool private_;                 ///< SessionArea::Options::is_private
  bool attached_ = false;
};

}  // namespace vxs::daemon
