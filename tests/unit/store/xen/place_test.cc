#include "store/xen/place.hh"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "store/xen/paths.hh"
#include "store/xen/uuid.hh"

namespace vxs::xen {
namespace {

TEST(Place, ParsesEveryBuiltDirectoryOfDevice) {
  const std::string frontend = frontend_path(5, "qdisk", "768");
  const std::string backend = backend_path(2, "qdisk", 5, "768");
  EXPECT_EQ(frontend, "/local/domain/5/device/vbd/768");
  EXPECT_EQ(error_path(backend), "/local/domain/2/error/backend/qdisk/5/768");
  for (const auto& [directory, side] :
       {std::pair(frontend, Side::kFrontend), std::pair(backend, Side::kBackend),
        std::pair(error_path(frontend), Side::kFrontendError),
        std::pair(error_path(backend), Side::kBackendError),
        std::pair(libxl_device_path(5, "qdisk", "768"), Side::kToolstack)}) {
    const std::string path = directory + "/a/b";
    const Place place = parse(path);
    EXPECT_TRUE(place.side == side && place.domid == 5 && place.device == "768" &&
                place.key == "a/b")
        << path;
  }
  EXPECT_EQ(parse(frontend_path(5, "console", "0")).side, Side::kConsole);
}

TEST(Place, RejectsSimilarPaths) {
  for (const char* path :
       {"", "/", "@releaseDomain/5", "/local/domain/", "/local/domain/5x", "/local/domain/65541",
        "/libxl5", "/tool/libxl/5", "/vm/5", "/libxl/7/backend/vif/5/0",
        "/local/domain/7/backend/5", "/local/domain/7/libxl/5",
        "/local/domain/7/data/vchan/8/backend/vif/5"}) {
    EXPECT_FALSE(parse(path).belongs_to(5)) << path;
  }
}

TEST(Place, GuestCannotDisownItsNodes) {
  for (const VmDirectory& row : kVmDirectories) {
    if (row.parent != Area::kDomain) continue;
    const std::string path =
        domain_path(7).append(row.prefix).append(row.naming == Naming::kDomid ? "5" : "vif/5");
    const Place place = parse(path);
    EXPECT_TRUE(place.belongs_to(5) && place.belongs_to(7) && place.is_hosted_by_vm()) << path;
  }
}

TEST(Place, OwnerPrefixHoldsForAllLongerPaths) {
  std::vector<std::string> parts;
  for (const VmDirectory& row : kVmDirectories) {
    for (const char* name : {"1", "12", "x", "x/3"})
      parts.push_back(std::string(row.prefix) + name);
  }
  for (const std::string& outer : parts) {
    for (const std::string& inner : parts) {
      const std::string path = outer + inner + "/key";
      for (std::size_t size = 0; size <= path.size(); ++size) {
        const auto owner = owner_prefix(path.substr(0, size));
        ASSERT_TRUE(!owner || (owner->size <= size && owner->domid == parse(path).domid)) << path;
      }
    }
  }
}

TEST(Uuid, AcceptsOnlyTheCompleteForm) {
  const std::string uuid = "01234567-89ab-cdef-0123-456789abcdef";
  EXPECT_EQ(format_uuid(parse_uuid("01234567-89AB-CDEF-0123-456789abcdef").value()), uuid);
  EXPECT_EQ(linked_uuid(vm_path(uuid)), uuid);
  EXPECT_FALSE(is_uuid(uuid + '0'));
  for (std::size_t i = 0; i < uuid.size(); ++i) {
    EXPECT_FALSE(is_uuid(uuid.substr(0, i)));
    EXPECT_FALSE(is_uuid(std::string(uuid).replace(i, 1, uuid[i] == '-' ? "0" : "-")));
  }
}

}  // namespace
}  // namespace vxs::xen
