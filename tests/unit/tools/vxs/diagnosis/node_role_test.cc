// Tests the classification of Xenstore paths.
#include "tools/vxs/diagnosis/model/node_role.hh"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "store/xen/place.hh"

namespace vxs::diagnosis {
namespace {

// Appends each combination of up to `depth` components to `path`.
void add_paths(const std::string& path, int depth, std::vector<std::string>& out) {
  out.push_back(path);
  if (depth == 0) return;
  for (const char* name : {"1", "12", "backend", "device", "device-model", "error", "state"}) {
    add_paths(path + '/' + name, depth - 1, out);
  }
}

// `vxs why` skips all index keys that start with the prefix of another domain.
TEST(NodeRole, OwnerPrefixDecidesDomidOfAllRelevantNodes) {
  std::vector<std::string> paths;
  add_paths("/local/domain", 6, paths);
  for (const char* top : {"/libxl", "/vm"}) add_paths(top, 3, paths);
  std::size_t owned = 0;
  for (const std::string& path : paths) {
    const auto owner = xen::owner_prefix(path);
    if (!owner) continue;
    const auto of_prefix = xen::owner_prefix(path.substr(0, owner->size));
    ASSERT_TRUE(of_prefix && of_prefix->domid == owner->domid) << path;
    const NodeRole role = classify_node(path);
    if (role.kind == NodeRole::Kind::kNone) continue;
    ASSERT_EQ(role.domid, owner->domid) << path;
    ++owned;
  }
  EXPECT_GT(owned, 100U);
}

}  // namespace
}  // namespace vxs::diagnosis
