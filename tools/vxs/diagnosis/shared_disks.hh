// Finds the disks that two live domains can write, according to the backends in one tree.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/tree_view.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::tools {

/// Reads the backends of each backend domain once. Uses no node that a frontend's domain can write.
class SharedDiskFinder {
 public:
  explicit SharedDiskFinder(const store::reader::TreeView& tree) : tree_(tree) {}

  /// Returns one other writer for each shared disk. Errors: kIo, kDamaged.
  /// REQUIRES: `vm` exists in the tree.
  [[nodiscard]] Result<std::vector<diagnosis::SharedDisk>> find(const diagnosis::Lifecycle& vm);

 private:
  struct Disk {
    DomId domid = 0;
    std::string id;
    bool is_blkback = false;
    store::ObjectId backend, settings;  ///< The trees of its backend and of its trusted settings.
    std::string image, device_number;   ///< Empty if unknown.
  };

  [[nodiscard]] Result<std::optional<Disk>> read_disk(const std::string& path,
                                                      const store::ObjectId& backend) const;
  /// Visits every disk of the host, so it reads only the nodes that identify an image.
  [[nodiscard]] Result<std::vector<Disk>> read_disks(DomId host) const;
  [[nodiscard]] Result<bool> is_writable(const Disk& disk) const;

  store::reader::TreeView tree_;
  std::map<DomId, std::vector<Disk>> disks_;  ///< By backend domain.
};

}  // namespace vxs::tools
