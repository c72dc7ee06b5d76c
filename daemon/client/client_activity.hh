// The request counters of each client, which the daemon reports to `vxs top` and `vxs quota`.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/client/page.hh"
#include "protocol/ids.hh"

namespace vxs::client {

/// The CONTROL command whose reply is a page of ClientActivity. Its optional argument is the
/// position of the first client to list.
inline constexpr const char* kClientsCommand = "vxs-clients";

/// One ring, or all socket connections with the same command name. The counters start at zero in
/// each daemon process.
struct ClientActivity {
  DomId domid = 0;
  Incarnation incarnation = 0;  ///< Rings only.
  std::string command{};        ///< Arbitrary bytes. Empty for a ring.
  std::uint64_t requests = 0;
  std::uint64_t errors = 0;        ///< All error replies, including ENOENT and EAGAIN.
  std::uint64_t refusals = 0;      ///< A guest's errors that were due to a permission or a quota.
  double requests_per_second = 0;  ///< Over the last 5 to 10 s. The text has one decimal.
  /// An estimate from a sample of the recent requests. Empty if no path stands out.
  std::string most_read_path{};
  friend bool operator==(const ClientActivity&, const ClientActivity&) = default;
};

/// Returns one line of tab-separated fields.
[[nodiscard]] std::string to_text(const ClientActivity& client);

/// Missing and malformed numbers become 0.
[[nodiscard]] Page<ClientActivity> parse_client_activity(std::string_view text);

}  // namespace vxs::client
