// The keys that select the *history servers*, which keep copies of the members' histories. Only an
// administrator writes them, with `vxs pool copies`:
//
//     /vxs/pool/holders          etcd=1 names=
//     /vxs/pool/deleted/host-a   1798712887000
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "replication/pool/members.hh"

namespace vxs::replication {

/// Increases whenever the copies of a host are deleted. A copy of an older generation is invalid.
using CopyGeneration = std::uint64_t;

struct CopyPolicy {
  /// The members and the witnesses, with the addresses of their history services.
  std::vector<Member> machines{};
  std::set<std::string> members{};
  std::set<std::string> etcd_machines{};
  std::vector<Member> servers{};  ///< If there are none, no host shares its history.
  bool is_enabled = false;  ///< History servers were selected, but may have been removed since.
  std::map<std::string, CopyGeneration> generations{};

  [[nodiscard]] bool is_server(const std::string& name) const {
    return find_member(servers, name) != nullptr;
  }
  [[nodiscard]] bool is_witness(const std::string& name) const {
    return find_member(machines, name) != nullptr && !members.contains(name);
  }
};

/// Fails only if etcd does.
[[nodiscard]] Result<CopyPolicy> read_copy_policy(Etcd& etcd);
/// Without names, selects whichever machines run etcd.
[[nodiscard]] Transaction::Put select_servers(const std::vector<std::string>& names);
[[nodiscard]] Transaction::Put set_generation(const std::string& host, CopyGeneration generation);
[[nodiscard]] tl::unexpected<Error> no_servers_error();

}  // namespace vxs::replication
