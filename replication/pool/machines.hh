// The machines that an administrator has registered: the members, and the witnesses, which run etcd
// but no VMs. members.hh offers the view that most code needs.
//
//     /vxs/pool/member/host-a     address=10.0.0.1 etcd=yes
//     /vxs/pool/witness/witness   address=10.0.0.9 etcd=yes
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct PoolMachine {
  std::string name;        ///< satisfies is_valid_name()
  std::string address{};   ///< as registered, for parse_address(); empty if it is invalid
  bool runs_etcd = false;  ///< false for a host that was registered by hand
  bool is_witness = false;
  std::int64_t revision = 0;  ///< etcd revision that last modified its key

  [[nodiscard]] std::string key() const;
  [[nodiscard]] std::string value() const;
};

/// Returns the machines among the keys of `page`. Ignores unknown fields, which a later version may
/// add, and keys whose name no machine can have.
[[nodiscard]] std::vector<PoolMachine> parse_machines(const Page& page);
/// Reads the members and then the witnesses, each sorted by name. Fails only if etcd does.
[[nodiscard]] Result<std::vector<PoolMachine>> read_machines(Etcd& etcd);

}  // namespace vxs::replication
