#include "replication/copies/policy.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "replication/etcd/fields.hh"
#include "replication/pool/members.hh"

namespace vxs::replication {
namespace {

constexpr const char* kServersKey = "/vxs/pool/holders";
constexpr const char* kGenerationKeyPrefix = "/vxs/pool/deleted/";

/// The history service uses the port after that of the HA store.
std::string history_address(const PoolMachine& machine) {
  const auto address = parse_address(machine.address);
  if (!address) return {};
  const std::size_t port = address->rfind(':') + 1;
  return address->substr(0, port) +
         std::to_string(parse_integer<int>(address->substr(port)).value_or(0) + 1);
}

}  // namespace

Result<CopyPolicy> read_copy_policy(Etcd& etcd) {
  const Page page = VXS_TRY(etcd.read(prefix_request("/vxs/pool/")));
  CopyPolicy policy;
  std::set<std::string> names;
  bool selects_etcd = false;
  for (const KeyValue& key : page.keys) {
    if (std::string_view host = key.key; consume_prefix(host, kGenerationKeyPrefix)) {
      policy.generations.emplace(host, parse_integer<CopyGeneration>(trim(key.value)).value_or(0));
    } else if (key.key == kServersKey) {
      FieldReader fields(trim(key.value));
      selects_etcd = fields.number<int>("etcd") == 1;
      names = fields.list("names");
      policy.is_enabled = true;
    }
  }
  for (const PoolMachine& machine : parse_machines(page)) {
    policy.machines.push_back({.name = machine.name, .address = history_address(machine)});
    if (!machine.is_witness) policy.members.insert(machine.name);
    if (machine.runs_etcd) policy.etcd_machines.insert(machine.name);
    if (names.contains(machine.name) || (selects_etcd && machine.runs_etcd))
      policy.servers.push_back(policy.machines.back());
  }
  return policy;
}

Transaction::Put select_servers(const std::vector<std::string>& names) {
  return {kServersKey, fmt::format("etcd={:d} names={}", names.empty(), fmt::join(names, ","))};
}

Transaction::Put set_generation(const std::string& host, CopyGeneration generation) {
  return {kGenerationKeyPrefix + host, std::to_string(generation)};
}

tl::unexpected<Error> no_servers_error() {
  return rejected("the pool keeps no copies of its hosts' histories",
                  "run 'vxs pool copies --enable' on a machine that runs etcd");
}

}  // namespace vxs::replication
