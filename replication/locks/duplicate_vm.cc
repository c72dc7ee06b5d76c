#include "replication/locks/duplicate_vm.hh"

#include <fmt/format.h>

#include <cerrno>
#include <set>

#include "protocol/escape.hh"

namespace vxs::replication {
namespace {

/// Maps a UUID or a name to one of a fixed set of keys, so that no key is ever left to delete, and
/// unrelated starts seldom repeat a commit. Every version must compute the same key.
std::string claim_key(std::string_view text) {
  constexpr unsigned kKeys = 251, kFactor = 31;
  unsigned hash = 0;
  for (const char c : text) hash = (hash * kFactor + static_cast<unsigned char>(c)) % kKeys;
  return fmt::format("/vxs/lock/claim/{}", hash);
}

bool has_same_uuid(const Holder& a, const Holder& b) {
  return a.uuid == b.uuid && a.uuid.find_first_not_of("0-") != std::string::npos;
}

bool has_same_name(const Holder& a, const Holder& b) {
  return a.vm == b.vm && !a.vm.empty() && a.vm.size() < kMaxVmNameBytes;
}

tl::unexpected<Error> duplicate_error(const std::string& disk, const Holder& other, bool by_uuid) {
  return tl::unexpected(Error{
      .kind = Error::Kind::kRejected,
      .code = EEXIST,
      .message = fmt::format("a VM with the same {} has locked another disk: {} is {}",
                             by_uuid ? "UUID" : "name", disk, describe_holder(other)),
      .hint = fmt::format(
          "if it is another VM, {}. Otherwise, give each disk the same identity on every host; {}",
          by_uuid ? "change its uuid" : "rename it, or add the name to allow-duplicates",
          holder_advice(disk, other))});
}

}  // namespace

Result<Transaction> check_vm_is_unique(Etcd& etcd, const Holder& claim,
                                       const NameExemption& may_share_name) {
  Transaction transaction;
  // The guards must be read before the table.
  for (const std::string& key : std::set{claim_key(claim.uuid), claim_key(claim.vm)}) {
    const Page page = VXS_TRY(etcd.read({.from = key}));
    transaction.guards.push_back(guard_unchanged(key, page));
    transaction.puts.push_back({key, claim.id});
  }
  const LockTable table = VXS_TRY(read_lock_table(etcd));
  for (const auto& [disk, holders] : table) {
    for (const Holder& other : holders.value_or(Holders{})) {
      if (other.host == claim.host) continue;
      if (has_same_uuid(other, claim)) return duplicate_error(protocol::escaped(disk), other, true);
      if (!has_same_name(other, claim)) continue;
      const bool is_exempt = VXS_TRY(may_share_name ? may_share_name(other) : Result<bool>(false));
      if (!is_exempt) return duplicate_error(protocol::escaped(disk), other, false);
    }
  }
  return transaction;
}

}  // namespace vxs::replication
