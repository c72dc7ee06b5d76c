// The state of one connection that survives a daemon restart: its input, its output, the positions
// in both, and the log of its open transactions.
//
// Three rules keep this state exact even if the process is killed between any two instructions:
// 1. The kernel counts the bytes that it transfers, within the same system call. It writes the
//    count of sent bytes into the slot (msg_len of sendmmsg()) and keeps the count of received
//    bytes in the socket.
// 2. Related values change together, with a single store in publish().
// 3. Published bytes are never overwritten.
#pragma once

#include <array>
#include <cassert>
#include <cstdint>
#include <span>
#include <string_view>

#include "daemon/session/layout.hh"
#include "daemon/session/session_region.hh"
#include "daemon/session/session_stream.hh"
#include "protocol/ids.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

enum class SessionKind : std::uint32_t { kSocket = 1, kRing = 2 };

/// The identity of the client at the time when the slot was opened.
struct SessionPeer {
  DomId domid = 0;
  std::int32_t pid = 0;
  std::uint32_t uid = 0;
  std::uint32_t features = 0;
  std::string_view command;  ///< truncated to 15 bytes, or at the first NUL
  std::string_view host{};   ///< see SessionSlot::set_forwarded()
};

/// Created and owned by SessionArea. Errors are errno values. Not thread-safe.
class SessionSlot {
 public:
  SessionSlot(const SessionSlot&) = delete;
  SessionSlot& operator=(const SessionSlot&) = delete;

  // --- identity --------------------------------------------------------------
  [[nodiscard]] std::uint32_t index() const noexcept { return index_; }
  [[nodiscard]] ConnectionId connection() const noexcept { return control_->connection; }
  [[nodiscard]] SessionKind kind() const noexcept {
    return static_cast<SessionKind>(control_->kind);
  }
  /// The number n in "client-<n>", the name under which the supervisor holds the socket.
  [[nodiscard]] std::uint64_t descriptor() const noexcept { return control_->descriptor; }
  /// The strings of the result point into the slot.
  [[nodiscard]] SessionPeer peer() const noexcept;
  void set_command(std::string_view command) noexcept;
  void set_pid(std::int32_t pid) noexcept { control_->pid = pid; }
  /// Records the member of an HA store that forwards this connection, and the user on that host.
  void set_forwarded(std::string_view host, std::uint32_t uid) noexcept;
  void set_features(std::uint32_t features) noexcept { control_->features = features; }
  [[nodiscard]] TxId next_tx() const noexcept { return static_cast<TxId>(control_->next_tx); }
  /// Takes effect immediately, without publish(), so that a transaction ID is never issued twice.
  void set_next_tx(TxId next) noexcept { session_layout::store_word(control_->next_tx, next); }

  // --- progress --------------------------------------------------------------
  /// The values that publish() updates atomically. Positions count bytes since the start of a
  /// stream.
  struct Progress {
    std::uint64_t in_begin = 0;   ///< input before this position has been handled
    std::uint64_t handled = 0;    ///< ordinal of the last request whose reply is in the output
    std::uint64_t out_begin = 0;  ///< a message boundary at or before sent()
    std::uint64_t out_end = 0;    ///< output before this position is sendable and survives a crash
    std::uint64_t log_begin = 0;
    std::uint64_t log_end = 0;
  };
  /// Returns the most recently published values.
  [[nodiscard]] Progress progress() const noexcept;
  /// Atomically replaces the published values. An out_begin below output().begin() is raised to
  /// that position. The log releases its memory when it is empty (log_begin == log_end ==
  /// log().end()), and so does the input of a ring. Invalidates views of the handled input.
  ///
  /// REQUIRES: no value decreases, except after output().rewrite() or log().rewrite().
  /// REQUIRES: in_begin <= in_end(), out_begin <= sent() and out_end <= output().end().
  /// REQUIRES: log_begin <= log_end <= log().end().
  void publish(const Progress& progress) noexcept;

  // --- input -----------------------------------------------------------------
  /// Accounts for bytes that the previous process had received but not yet recorded. Call it after
  /// SessionArea::adopt(), before using the input. EBADMSG means that the counts are inconsistent
  /// and the connection must be closed. Any other error means that `fd` is not a Unix socket.
  [[nodiscard]] Result<void, int> attach(int fd);
  /// Returns whether any process has received from this socket through a slot. If so, and the slot
  /// is lost, the offset of the socket's next byte within a request is unknown.
  [[nodiscard]] static bool has_received(int fd) noexcept;
  /// Receives up to 8 KiB without blocking. Returns the number of bytes, or 0 at end of file.
  /// Invalidates views of the input, which may be moved. Calls attach() first if necessary. If
  /// `sender` is not null and the socket has SO_PASSCRED set, stores the sender's pid in it.
  ///
  /// Errors:
  /// - EAGAIN, and the errors of attach().
  /// - ENOBUFS: the buffer is full until more input is published as handled. This cannot happen if
  ///   at most one message is unhandled.
  /// - ENOMEM: no data was lost; retry later.
  /// - ECONNRESET: the peer closed the socket without reading all output. Everything that it sent
  ///   has been received, and the next call returns 0.
  /// - Any other error: the connection is broken.
  [[nodiscard]] Result<std::size_t, int> receive(int fd, std::int32_t* sender = nullptr);
  [[nodiscard]] std::uint64_t in_end() const noexcept { return control_->in_end; }
  /// Returns the input starting at position `from`.
  /// REQUIRES: progress().in_begin <= from <= in_end().
  [[nodiscard]] std::string_view input(std::uint64_t from) const noexcept {
    assert(progress().in_begin <= from && from <= in_end());
    return {input_at(from), control_->in_end - from};
  }
  /// For rings: returns a buffer for up to `max_size` bytes of input. Copy n bytes into it, then
  /// call add_input(n) to commit them with a single store. Invalidates views of the input. The
  /// buffer is shorter than `max_size` if space is insufficient, and empty if out of memory.
  [[nodiscard]] std::span<char> input_buffer(std::size_t max_size = session_layout::kInputSize);
  void add_input(std::size_t count) noexcept {
    session_layout::store_word(control_->in_end, control_->in_end + count);
  }

  // --- output ----------------------------------------------------------------
  [[nodiscard]] SessionStream& output() noexcept { return output_; }
  [[nodiscard]] const SessionStream& output() const noexcept { return output_; }
  /// The position of the next byte to send.
  [[nodiscard]] std::uint64_t sent() const noexcept { return control_->out_sent; }
  /// The bytes that are ready to be sent: from sent() to the published end.
  [[nodiscard]] std::string_view sendable() const noexcept;
  /// Sends sendable() without blocking or raising SIGPIPE. Returns the number of bytes sent, or 0
  /// if there was nothing to send. Sent bytes remain in output().view() until all output has been
  /// sent and output().reclaim_if_drained() or append() is called. Any error other than EAGAIN
  /// means that the peer is no longer reading.
  [[nodiscard]] Result<std::size_t, int> send(int fd);
  /// Marks all sendable() bytes as sent. Used when the peer is no longer reading.
  void discard_sendable() noexcept {
    session_layout::store_word(control_->out_sent, output_.published_end());
  }

  /// For rings: call before copying the next `count` bytes to the ring page. After a crash before
  /// finish_send(), the next process can then detect that these bytes may have been copied.
  void begin_send(std::size_t count) noexcept;
  /// Records that `count` bytes were copied.
  void finish_send(std::size_t count) noexcept {
    session_layout::store_word(control_->out_sent, control_->out_sent + count);
    control_->send_length = 0;
  }
  /// After SessionArea::adopt(), returns the `count` of a begin_send() that had no matching
  /// finish_send(), or 0. The caller must determine how many bytes were copied and call
  /// finish_send().
  [[nodiscard]] std::size_t unfinished_send() const noexcept;

  // --- rings -----------------------------------------------------------------
  /// The two ring indices that the daemon owns. They are derived from the stream positions, so a
  /// single store updates both a position and its index.
  [[nodiscard]] std::uint32_t req_cons() const noexcept {
    return static_cast<std::uint32_t>(control_->in_end - control_->ring_in_origin);
  }
  [[nodiscard]] std::uint32_t rsp_prod() const noexcept {
    return static_cast<std::uint32_t>(control_->out_sent - control_->ring_out_origin);
  }
  /// Sets the indices that correspond to the current positions. This takes two stores. If the
  /// process crashes between them during a ring reset, the next process finds the reset in the
  /// journal and repeats it.
  void set_ring_indices(std::uint32_t req_cons, std::uint32_t rsp_prod) noexcept;
  /// Commits `count` bytes of input that were copied from the ring. The caller must then write
  /// req_cons() to the ring page and call finish_consume(). After a crash in between, the page may
  /// still hold the old index.
  void begin_consume(std::size_t count) noexcept {
    session_layout::store_word(control_->ring_consuming, count);
    add_input(count);
  }
  void finish_consume() noexcept { session_layout::store_word(control_->ring_consuming, 0); }
  /// After SessionArea::adopt(), returns the `count` of a begin_consume() that had no matching
  /// finish_consume(), or 0.
  [[nodiscard]] std::uint32_t unfinished_consume() const noexcept {
    return static_cast<std::uint32_t>(control_->ring_consuming);
  }
  /// Sequence number of the last introduction or ring reset that was fully applied to both the slot
  /// and the ring page, or 0. If the journal has a newer one, the next process applies it again.
  [[nodiscard]] Seq ring_reset_seq() const noexcept { return control_->ring_reset_seq; }
  void set_ring_reset_seq(Seq seq) noexcept {
    session_layout::store_word(control_->ring_reset_seq, seq);
  }
  /// The time at which the ring's domain regains all its credits, as encoded by
  /// Account::credits_full_ms(). 0 if the domain has all its credits.
  [[nodiscard]] std::uint32_t credit_refill_time() const noexcept {
    return control_->credit_refill_time;
  }
  void set_credit_refill_time(std::uint32_t time_ms) noexcept {
    session_layout::store_word(control_->credit_refill_time, time_ms);
  }

  // --- open transactions -----------------------------------------------------
  [[nodiscard]] SessionStream& log() noexcept { return log_; }
  [[nodiscard]] const SessionStream& log() const noexcept { return log_; }

 private:
  friend class SessionArea;

  SessionSlot(SessionRegion::Pool& pool, const session_layout::Geometry& geometry,
              std::uint32_t index) noexcept;
  /// Prepares a free slot for a new connection. The area must have allocated the block.
  void initialize() noexcept;
  /// Called by SessionArea::adopt(). Accounts for bytes that were sent but not yet recorded, and
  /// restores the streams. Returns false if out of memory.
  [[nodiscard]] bool restore() noexcept;
  /// Releases the regions of a free slot. If `keep_warm` is set, a few pages are retained for the
  /// next connection.
  void release(bool keep_warm) noexcept;
  /// Returns the slot's regions in file order.
  [[nodiscard]] std::array<SessionRegion*, 3> regions() noexcept {
    return {&output_.region_, &log_.region_, &input_region_};
  }
  void init_send_header() noexcept;
  [[nodiscard]] Result<void, int> reset_peek_offset(int fd);

  [[nodiscard]] bool is_input_inline() const noexcept {
    return control_->in_end - control_->in_origin >= session_layout::kInlineOffset;
  }
  [[nodiscard]] char* input_at(std::uint64_t position) const noexcept {
    const std::uint64_t offset = position - control_->in_origin;
    if (!is_input_inline()) return input_region_.data() + offset;
    return block_ + session_layout::kControlSize + (offset - session_layout::kInlineOffset);
  }
  /// Moves the input to the front of the inline buffer. REQUIRES: all input has been handled.
  void reset_input() noexcept;
  /// Returns free space for up to `max_size` bytes after in_end(). Errors: ENOBUFS, ENOMEM.
  [[nodiscard]] Result<std::span<char>, int> make_input_space(std::size_t max_size) noexcept;

  char* block_;
  session_layout::Control* control_;
  SessionStream output_;
  SessionStream log_;
  SessionRegion input_region_;
  std::uint32_t index_;
  bool attached_ = false;
};

}  // namespace vxs::daemon
