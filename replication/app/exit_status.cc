#include "replication/app/exit_status.hh"

#include <fmt/format.h>

#include <cstdio>

namespace vxs::replication {

int report_error(int code, const std::string& message) {
  fmt::print(stderr, "vxenstored-replicate: {}\n", message);
  return code;
}

}  // namespace vxs::replication
