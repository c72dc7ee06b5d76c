// The events that the log parsers produce, and the code that the parsers share.
#pragma once

#include <compare>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"
#include "tools/vxs/ingest/input.hh"
#include "tools/vxs/ingest/log_time.hh"

namespace vxs::ingest {

/// The ring of a domain, or a socket connection.
struct Client {
  DomId domid = 0;           ///< 0 for a socket.
  std::uint32_t socket = 0;  ///< The number of the socket connection; 0 for a ring.
  friend auto operator<=>(const Client&, const Client&) = default;
};

struct LogEvent {
  enum class Kind : std::uint8_t {
    kWrite,
    kMkdir,
    kRm,
    kSetPerms,
    kOtherRequest,  ///< A request that changes no node. Reported only if it failed.
    kCommit,        ///< `transaction` succeeded.
    kAbort,         ///< `transaction` was aborted or had a conflict.
    kReset,         ///< The client's transactions are discarded.
    kDisconnect,    ///< The socket was closed.
    kIntroduce,     ///< Has no effect if `client` is the ring of an introduced domain.
    kRelease,       ///< Has no effect if that domain was already released.
    kNotified,      ///< The client received a watch event for @releaseDomain.
    kOrphan,        ///< The daemon removed `path`, whose owner it had just released.
    kStart,         ///< The daemon started with an empty tree.
    kGap,           ///< Changes may be missing here.
  };
  Kind kind = Kind::kOtherRequest;
  Line line{};
  std::int64_t time_us = 0;
  Client client{};
  TxId transaction = 0;
  /// The transaction is committed after this request. Used for logs that do not show commits.
  bool commits = false;

  std::string request{};  ///< The name in the protocol, such as "WRITE".
  std::string path{};     ///< Absolute and valid, or empty.
  std::string value{};
  std::vector<protocol::PermEntry> perms{};

  std::string error{};  ///< Such as "EACCES"; empty if the request succeeded.
  /// The error may instead be the reply to a later request that the log omits.
  bool is_error_ambiguous = false;

  [[nodiscard]] bool modifies() const noexcept { return kind <= Kind::kSetPerms; }
};

/// Fills in `path`, and `value` or `perms`, from the payload of a modifying request in which NULs
/// have been replaced by spaces. `kind` and `client` must be set. Returns false if it is invalid.
[[nodiscard]] bool parse_payload(std::string_view payload, LogEvent& event);
/// Parses the domid that starts the payload of INTRODUCE or RELEASE. Rejects dom0.
[[nodiscard]] std::optional<DomId> parse_guest_domid(std::string_view payload);

/// The state that the caller of a parser provides.
struct LogContext {
  LineReader lines;
  LogClock clock;
  Warnings& warnings;
  /// Receives the events in order, and returns false to stop the parser.
  std::function<bool(LogEvent&&)> consume;
};

/// Delays events, so that a parser can amend a request when it reaches the reply.
class EventQueue {
 public:
  static constexpr std::size_t kCapacity = 4096;
  using Id = std::uint64_t;

  explicit EventQueue(LogContext& context) : context_(context) {}

  /// Sets the event's time to that of the latest timestamp.
  Id push(LogEvent event);
  /// Warns about `line` and queues a gap.
  void push_gap(const Line& line, std::string_view problem);
  /// These return null if the event has already been passed on.
  [[nodiscard]] LogEvent* find(Id id);
  [[nodiscard]] LogEvent* find_last_request(Client client, TxId transaction);
  /// Returns the next line, or nullopt at the end of the input or once the consumer has stopped.
  [[nodiscard]] std::optional<Line> next_line();

  /// Notes a line that is not part of the log. Before the first record it is ignored, and between
  /// two records it causes a warning and a gap.
  void skip_unrecognised(const Line& line);
  /// Must be called for each record of the log before its events are pushed.
  void begin_record(const Line& line);
  /// Passes on the remaining events.
  void finish();

 private:
  void pop();

  LogContext& context_;
  std::deque<LogEvent> events_;
  Id first_id_ = 0;
  bool is_stopped_ = false;
  std::optional<Line> last_record_, unrecognised_;
  std::uint64_t unrecognised_count_ = 0;
};

/// Restores records that a mail program has wrapped at spaces.
class Unwrapper {
 public:
  using IsRecord = bool (*)(std::string_view line);
  /// Decides whether the log is wrapped, which requires that none of its records is a long line.
  Unwrapper(LineReader lines, IsRecord is_record);

  /// Returns the text of `line` and of the continuation lines, which it consumes. The result is
  /// valid until the next call.
  [[nodiscard]] std::string_view unwrap(const Line& line, LineReader& lines);

 private:
  IsRecord is_record_;
  bool is_wrapped_ = true;
  std::string joined_;
};

}  // namespace vxs::ingest
