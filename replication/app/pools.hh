// Concurrent queries to several etcd clusters, one per pool of hosts, for the `vxs fleet` commands.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "replication/etcd/etcd.hh"

namespace vxs::replication {

struct Pool {
  std::string name;  ///< empty if no [fleet.NAME] section is in use
  std::unique_ptr<Etcd> etcd;

  /// Returns a store name qualified with the pool, e.g. "paris/host-a", or just "host-a" if the
  /// pool has no name.
  [[nodiscard]] std::string name_of(std::string_view store) const;
};

/// Returns whether the user's argument `requested` refers to the store. An argument without a pool,
/// such as "host-a", matches that store in any pool.
[[nodiscard]] bool is_called(std::string_view name_of_store, std::string_view wanted);

/// Calls `query` for each pool and returns the results in the order of `pools`. Each call runs on
/// its own thread, so that an unreachable pool does not delay the others.
template <typename Ask>
auto ask_all(const std::vector<Pool>& pools, const Ask& ask) {
  using Answer = std::invoke_result_t<const Ask&, const Pool&>;
  std::vector<std::future<Answer>> asked;
  asked.reserve(pools.size());
  for (const Pool& pool : pools) {
    asked.push_back(std::async(std::launch::async, [&] { return ask(pool); }));
  }
  std::vector<Answer> answers;
  answers.reserve(pools.size());
  for (std::future<Answer>& each : asked) answers.push_back(each.get());
  return answers;
}

/// Reports on standard error that a pool cannot be queried, and returns the exit status.
int report_silent(const Pool& pool, const std::string& why);

}  // namespace vxs::replication
