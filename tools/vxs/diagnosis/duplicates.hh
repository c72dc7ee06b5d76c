// Finds the UUIDs and MAC addresses that two live VMs have, as after a copy of a configuration.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/tree_view.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::tools {

/// Reads each domain of one tree once. Uses no node that a guest or a driver domain can write.
class DuplicateFinder {
 public:
  explicit DuplicateFinder(const store::reader::TreeView& tree) : tree_(tree) {}

  /// Returns one other VM for each duplicate. Errors: kIo, kDamaged.
  /// REQUIRES: `vm` exists in the tree.
  [[nodiscard]] Result<std::vector<diagnosis::Duplicate>> find(const diagnosis::Lifecycle& vm);

 private:
  struct Owner {
    DomId domid = 0;
    std::string device;  ///< Empty for a UUID.
  };
  /// By Duplicate::identity.
  using Owners = std::multimap<std::string, Owner>;

  [[nodiscard]] Result<Owners> read_uuids() const;
  [[nodiscard]] Result<Owners> read_addresses(DomId host) const;
  /// Returns "" for an address that cannot conflict with another.
  [[nodiscard]] Result<std::string> read_address(DomId host, DomId domid,
                                                 const store::reader::HistoryChild& backend) const;
  [[nodiscard]] Result<void> add_duplicates(const diagnosis::Lifecycle& vm, const Owners& owners,
                                            std::vector<diagnosis::Duplicate>& found) const;

  store::reader::TreeView tree_;
  std::optional<Owners> uuids_;
  std::map<DomId, Owners> addresses_;  ///< By backend domain.
};

}  // namespace vxs::tools
