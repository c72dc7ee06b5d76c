#include "replication/app/pools.hh"

#include <fmt/format.h>

#include "replication/app/commands.hh"

namespace vxs::replication {

std::string Pool::name_of(std::string_view store) const {
  return name.empty() ? std::string(store) : fmt::format("{}/{}", name, store);
}

bool is_called(std::string_view name_of_store, std::string_view wanted) {
  return name_of_store == wanted || name_of_store.ends_with(fmt::format("/{}", wanted));
}

int report_silent(const Pool& pool, const std::string& why) {
  return report(kExitUnusable,
                pool.name.empty() ? why : fmt::format("cannot query pool {}: {}", pool.name, why));
}

}  // namespace vxs::replication
