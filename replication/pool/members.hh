// The pool's membership, which is one key in etcd for each host, and for each witness, which runs
// etcd but no VMs:
//
//     /vxs/pool/member/host-a     address=10.0.0.1 etcd=yes
//     /vxs/pool/witness/witness   address=10.0.0.9 etcd=yes
//
// Only an administrator writes these keys, usually through `vxs pool create`, `add` and `remove`.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/config/pool_values.hh"
#include "replication/etcd/etcd.hh"
#include "store/base/result.hh"

namespace vxs::replication {

inline constexpr std::string_view kMemberKeyPrefix = "/vxs/pool/member/";

/// A host of the pool.
struct Member {
  std::string name;  ///< satisfies is_valid_name()
  /// "HOST:PORT" at which it accepts connections to the HA store. Empty if its key has no valid
  /// address. Such a host is still a member, because it may be running VMs.
  std::string address;
  std::int64_t revision = 0;  ///< etcd revision that last modified its key

  friend bool operator==(const Member&, const Member&) = default;
};

using config::is_valid_name;
using config::parse_address;

/// Returns the name of a member's key.
[[nodiscard]] std::string member_key_name(std::string_view name);

/// Returns the request that reads all members.
[[nodiscard]] ReadRequest members_request();
/// Parses the reply to members_request() into members sorted by name. Ignores unknown fields, which
/// a later version may add, and keys whose name no host can have.
[[nodiscard]] std::vector<Member> parse_members(const Page& page);
/// Reads and parses the members. Fails only if etcd does.
[[nodiscard]] Result<std::vector<Member>> read_members(Etcd& etcd);

/// Returns a pointer into `members`, or null if the host is not among them.
[[nodiscard]] const Member* find_member(const std::vector<Member>& members, std::string_view name);
/// Returns the error message, with advice, for a host that needs to be a member and is not.
[[nodiscard]] std::string not_a_member(std::string_view name);

/// A member or a witness, as the administrator has registered it.
struct PoolMachine {
  std::string name;        ///< satisfies is_valid_name()
  std::string address{};   ///< as registered, for parse_address(); empty if it is invalid
  bool runs_etcd = false;  ///< false for a host that was registered by hand
  bool is_witness = false;
  std::int64_t revision = 0;          ///< etcd revision that last modified its key
  bool is_registered_by_hand = true;  ///< as with the user's own etcd: it has no field `etcd`

  [[nodiscard]] std::string key() const;
  [[nodiscard]] std::string value() const;
};

/// Returns the request that reads the members and the witnesses.
[[nodiscard]] ReadRequest machines_request();
/// Returns the machines among the keys of `page`. Ignores unknown fields, which a later version may
/// add, and keys whose name no machine can have.
[[nodiscard]] std::vector<PoolMachine> parse_machines(const Page& page);
/// Reads the members and then the witnesses, each sorted by name. Fails only if etcd does.
[[nodiscard]] Result<std::vector<PoolMachine>> read_machines(Etcd& etcd);

}  // namespace vxs::replication
