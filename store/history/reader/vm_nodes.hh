// Determines which paths belong to a VM, for `vxs log --vm`.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/repository.hh"
#include "store/history/reader/vm.hh"

namespace vxs::store::reader {

/// The nodes of the VM with domid N, where M is any domain:
///   /local/domain/N  /libxl/N  /xenops/domain/N
///   /local/domain/M/backend/CLASS/N  /local/domain/M/error/backend/CLASS/N
///   /local/domain/M/device-model/N
///   /vm/UUID  /xapi/UUID      while /local/domain/N/vm is "/vm/UUID"
class VmNodes {
 public:
  /// Finds the UUIDs of `vm` in the history up to `head`. The newest one is assumed to remain
  /// valid. Errors: kIo.
  [[nodiscard]] static Result<VmNodes> find(const Repository& repository, const ObjectId& head,
                                            const DomainInstance& vm);

  /// Returns true if the node at `path` belonged to the VM when record `seq` changed it.
  [[nodiscard]] bool contains(std::string_view path, Seq seq) const;
  /// Returns true if the node at `path` belonged to the VM at any time.
  [[nodiscard]] bool ever_contains(std::string_view path) const;

 private:
  /// The inclusive range of records in which the VM had a UUID.
  struct UuidRange {
    std::string uuid;
    Seq first = 0, last = 0;
  };
  explicit VmNodes(DomId domid) : domid_(domid) {}
  [[nodiscard]] bool contains(std::string_view path, Seq first, Seq last) const;

  DomId domid_;
  std::vector<UuidRange> uuids_;  ///< Newest first.
};

}  // namespace vxs::store::reader
