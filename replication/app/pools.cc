#include "replication/app/pools.hh"

#include <fmt/format.h>

#include "replication/app/exit_status.hh"

namespace vxs::replication {

std::string Pool::qualified_name(std::string_view store) const {
  return name.empty() ? std::string(store) : fmt::format("{}/{}", name, store);
}

bool matches_store_name(std::string_view full_name, std::string_view requested) {
  return full_name == requested || full_name.ends_with(fmt::format("/{}", requested));
}

int report_unreachable(const Pool& pool, const std::string& reason) {
  return report_error(
      kExitUnavailable,
      pool.name.empty() ? reason : fmt::format("cannot query pool {}: {}", pool.name, reason));
}

}  // namespace vxs::replication
