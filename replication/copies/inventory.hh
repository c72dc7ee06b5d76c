// The requests to a machine's history service, and the text of its replies. A request is one of
// these words, a space and an argument.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "replication/copies/policy.hh"
#include "replication/copies/requests.hh"

namespace vxs::replication {

inline constexpr std::string_view kOfferRequest = "offer";  ///< replies with an Offer
inline constexpr std::string_view kListRequest = "list";    ///< replies with an Inventory
/// Serves the history of the named host.
inline constexpr std::string_view kFetchRequest = "fetch";
/// Replies with the hosts whose current copy lacks the named VM, one per line.
inline constexpr std::string_view kSearchRequest = "search";
/// Replies with the machines of the pool, one per line. Fails unless etcd has just confirmed them.
inline constexpr std::string_view kMachinesRequest = "machines";

enum class Sharing : std::uint8_t {
  kShared,
  kInMemory,     ///< nothing is offered, but the copies from before the switch remain
  kOptedOut,     ///< all copies must be deleted
  kNotRecorded,  ///< the history is disabled, or the host runs another daemon
};
[[nodiscard]] std::string_view sharing_name(Sharing sharing);

/// A host's description of its own history.
struct Offer {
  Sharing sharing = Sharing::kShared;
  SourceState state{};  ///< without a stamp if there is nothing to fetch
};
[[nodiscard]] std::string format_offer(const Offer& offer);
[[nodiscard]] Result<Offer> parse_offer(std::string_view text);

/// A machine's description of its copy of one host's history, which need not exist.
struct CopyEntry {
  Offer offer{};  ///< the host's last known `sharing`, and the state of the copy
  CopyGeneration generation = 0;
  std::uint64_t seq = 0, bytes = 0;
  std::size_t earlier = 0;  ///< the number of store::earlier_copies()
  bool is_complete = false;
  bool is_stale = false;  ///< it has not followed its host for a while
  std::string error{};    ///< why the last update failed, in printable ASCII

  [[nodiscard]] bool exists() const { return !offer.state.stamp.empty(); }
  /// Adds to the age, if that is known.
  void advance(std::chrono::nanoseconds elapsed);
};
using Inventory = std::map<std::string, CopyEntry>;  ///< by host
[[nodiscard]] std::string format_inventory(const Inventory& inventory);
[[nodiscard]] Result<Inventory> parse_inventory(std::string_view text);

/// The copies in the pool. They are not listed in etcd, because their ages change constantly.
struct CopySurvey {
  CopyPolicy policy{};
  std::map<std::string, Result<Inventory>> inventories{};  ///< by history server
  std::chrono::steady_clock::time_point started_at{};
  std::string own_error{};  ///< why this machine's history service does not work
};
/// Queries the history servers in parallel, except for the `skipped` ones.
[[nodiscard]] CopySurvey survey_copies(CopyPolicy policy, const OpenHistory& open,
                                       const std::stop_token& stop,
                                       const std::set<std::string>& skipped = {});

}  // namespace vxs::replication
