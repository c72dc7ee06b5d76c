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
    kRead,  ///< Like kDirectory and kGetPerms, reported only in a transaction.
    kDirectory,
    kGetPerms,
    kWatch,
    kUnwatch,
    kOtherRequest,  ///< Any other request, or an invalid one. Has no effect unless it failed.
    kBegin,         ///< `transaction` started. Not every log shows this.
    kCommit,        ///< The client committed `transaction`, which succeeded unless `error` is set.
    kAbort,         ///< The client aborted `transaction`.
    kReset,         ///< The client's transactions and watches are discarded.
    kWatchesLost,   ///< Changes to watches may be missing here.
    kDisconnect,    ///< The socket was closed.
    kIntroduce,     ///< Has no effect if `client` is the ring of an introduced domain.
    kRelease,       ///< Has no effect if that domain was already released.
    kSetTarget,     ///< `value` is "DOMID TARGET": a stub domain gets the rights of its guest.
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
  /// After a conflict, oxenstored replays the requests of this transaction in `transaction`. The
  /// client sees the conflict only if a reply differs.
  TxId replayed = 0;
  /// The transaction is committed after this request. Used for logs that do not show commits.
  bool commits = false;

  /// The name in the protocol, such as "WRITE". For a conflict, this and `path` describe the
  /// request whose reply changed, if the log shows it.
  std::string request{};
  std::string path{};      ///< Absolute or special, or empty. Valid unless `kind` is kOtherRequest.
  std::string value{};     ///< As in store::TransactionStep::data, or the token of a watch.
  bool has_reply = false;  ///< `value` is the result of a read.
  std::vector<protocol::PermEntry> perms{};

  std::string error{};  ///< Such as "EACCES"; empty if the request succeeded.
  /// The error may instead be the reply to a later request that the log omits.
  bool is_error_ambiguous = false;

  [[nodiscard]] bool modifies() const noexcept { return kind <= Kind::kSetPerms; }
  [[nodiscard]] bool has_modified() const noexcept { return modifies() && error.empty(); }
  [[nodiscard]] bool is_step() const noexcept { return kind <= Kind::kGetPerms; }
  [[nodiscard]] bool changes_watch() const noexcept {
    return kind == Kind::kWatch || kind == Kind::kUnwatch;
  }
};

/// Returns the kind of a request that names a path, such as "WRITE", and otherwise kOtherRequest.
[[nodiscard]] LogEvent::Kind kind_of_request(std::string_view name) noexcept;
/// Returns the path that starts `payload`, made absolute. It need not be valid.
[[nodiscard]] std::string requested_path(std::string_view payload, DomId domid);
/// Restores the NULs between the items of a list.
[[nodiscard]] std::string parse_list(std::string_view text);
/// Fills in `path`, `value` and `perms` from the payload of a request in which NULs have been
/// replaced by spaces. `kind` and `client` must be set. Returns false if it is invalid.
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
  bool is_order_known = false;  ///< The names of the files give their order.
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
  [[nodiscard]] LogEvent* find_last_modification(Client client, TxId transaction);
  /// Returns the next line, or nullopt at the end of the input or once the consumer has stopped.
  [[nodiscard]] std::optional<Line> next_line();

  /// Notes a line that is not part of the log. Before the first record it is ignored, and between
  /// two records it causes a warning and a gap.
  void skip_unrecognised(const Line& line);
  /// Must be called for each record of the log before its events are pushed.
  void begin_record(const Line& line);
  /// Sets the time of the following events. If it goes back, the lines count as out of order,
  /// unless confirm_order() or a start of the daemon shows that the clock was changed.
  void set_time(const Line& line, const Timestamp& timestamp);
  /// Reports whether the latest record directly follows one from before any step of the time.
  void confirm_order(bool is_consecutive);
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

  const Input* input_ = nullptr;  // Of the latest timestamp.
  std::int64_t first_us_ = 0, latest_us_ = 0, step_us_ = 0;
  std::optional<Line> step_;  // Where the time went back, if nothing has explained that yet.
  std::optional<std::int64_t> boot_us_;  // Of the latest start, until a guest appears.
  bool has_disorder_ = false;
};

}  // namespace vxs::ingest
