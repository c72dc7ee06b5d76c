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
  [[nodiscard]] std::string qualified_name(std::string_view store) const;
};

/// Returns whether the user's argument `requested` refers to the store. An argument without a pool,
/// such as "host-a", matches that store in any pool.
[[nodiscard]] bool matches_store_name(std::string_view full_name, std::string_view requested);

/// Calls `query` for each pool and returns the results in the order of `pools`. Each call runs on
/// its own thread, so that an unreachable pool does not delay the others.
template <typename Query>
auto query_all(const std::vector<Pool>& pools, const Query& query) {
  using Result = std::invoke_result_t<const Query&, const Pool&>;
  std::vector<std::future<Result>> futures;
  futures.reserve(pools.size());
  for (const Pool& pool : pools) {
    futures.push_back(std::async(std::launch::async, [&] { return query(pool); }));
  }
  std::vector<Result> results;
  results.reserve(pools.size());
  for (std::future<Result>& future : futures) results.push_back(future.get());
  return results;
}

/// Reports on standard error that a pool cannot be queried, and returns the exit status.
int report_unreachable(const Pool& pool, const std::string& reason);

}  // namespace vxs::replication
