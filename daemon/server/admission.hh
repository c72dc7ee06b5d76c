// Decides whether a request is carried out now, and holds those that must wait
// (docs/architecture.md, "Quotas and fairness"). Three kinds wait:
//
// - a TRANSACTION_START, while a live update waits for transactions to end (H6);
// - a guest's write to what a guarded transaction has read (fairness.hh);
// - a guest's request for whose record the journal has no room yet.
//
// It carries out nothing itself. Only the main thread uses it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/server/accounts.hh"
#include "daemon/server/fairness.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

class Admission {
 public:
  enum class Verdict : std::uint8_t {
    kWait,    ///< the request is held (Connection::Wait::kAdmission)
    kGo,      ///< carry it out
    kNoRoom,  ///< carry it out, but refuse a change of the tree with ENOSPC
  };

  /// All references must outlive this object.
  Admission(Accounts& accounts, const store::Journal& journal, Clock& clock, Observer& observer)
      : accounts_(accounts), journal_(journal), clock_(clock), observer_(observer) {}

  /// Judges a new request, and keeps a copy of it if it must wait.
  [[nodiscard]] Verdict admit(Connection& connection, const protocol::Header& header,
                              std::string_view payload) {
    if (starts_held_ && hold_start(connection, header, payload)) return Verdict::kWait;
    if (connection.account == nullptr) return Verdict::kGo;
    if (hold_for_guards(connection, header, payload)) return Verdict::kWait;
    return ask_for_room(connection, header, payload);
  }

  [[nodiscard]] bool holds_any() const noexcept { return !held_.empty(); }
  /// Call it once per pass: the connections whose requests may be due, oldest first. They come by
  /// id, because carrying out one request may end another connection (J22).
  [[nodiscard]] std::vector<ConnectionId> due(std::int64_t now_us);
  /// Judges a request of due() again, right before its turn. It stays held until take().
  [[nodiscard]] Verdict admit_held(const Connection& connection, std::int64_t now_us);
  /// Ends the wait and returns the request. Returns an empty one if the connection has none held.
  Connection::Held take(Connection& connection);
  /// When a held request is due (monotonic). Nothing: none waits for a point in time.
  [[nodiscard]] std::optional<std::int64_t> next_us() const noexcept;

  /// While `held`, TRANSACTION_START waits if its connection has no open transaction.
  void hold_starts(bool held) noexcept { starts_held_ = held; }
  /// A guest's request waits until a checkpoint frees a part of the journal.
  [[nodiscard]] bool waits_for_room() const noexcept;
  [[nodiscard]] Guards& guards() noexcept { return guards_; }
  /// How many writes waited for a guarded transaction.
  [[nodiscard]] std::uint64_t delayed_writes() const noexcept { return delayed_writes_; }

 private:
  void hold(Connection& connection, Connection::Held request);
  [[nodiscard]] bool hold_start(Connection& connection, const protocol::Header& header,
                                std::string_view payload);
  [[nodiscard]] bool hold_for_guards(Connection& connection, const protocol::Header& header,
                                     std::string_view payload);
  [[nodiscard]] std::optional<std::int64_t> guarded_until(const Connection& connection,
                                                          const protocol::Header& header,
                                                          std::string_view payload);
  [[nodiscard]] Verdict ask_for_room(Connection& connection, const protocol::Header& header,
                                     std::string_view payload);
  [[nodiscard]] bool has_room(const Connection& connection);

  Accounts& accounts_;
  const store::Journal& journal_;
  Clock& clock_;
  Observer& observer_;
  Guards guards_;
  std::vector<Connection*> held_;  ///< oldest first
  bool starts_held_ = false;
  /// This pass admitted a request that had waited for room. The next pass tries another one.
  bool room_is_due_ = false;
  std::uint64_t delayed_writes_ = 0;
  std::string path_scratch_;
};

}  // namespace vxs::daemon
