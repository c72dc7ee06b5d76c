#include "replication/pool/machines.hh"

#include <fmt/format.h>

#include "replication/pool/members.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

constexpr std::string_view kWitnessRecordPrefix = "/vxs/pool/witness/";

}  // namespace

std::string PoolMachine::key() const {
  return is_witness ? std::string(kWitnessRecordPrefix) + name : member_key_name(name);
}

std::string PoolMachine::value() const {
  return fmt::format("address={} etcd={}", address, runs_etcd ? "yes" : "no");
}

std::vector<PoolMachine> parse_machines(const Page& page) {
  std::vector<PoolMachine> machines;
  for (const KeyValue& key : page.keys) {
    std::string_view name = key.key;
    const bool is_witness = consume_prefix(name, kWitnessRecordPrefix);
    if ((!is_witness && !consume_prefix(name, kMemberKeyPrefix)) || !is_valid_name(name)) continue;
    PoolMachine machine{
        .name = std::string(name), .is_witness = is_witness, .revision = key.revision};
    std::string_view value = key.value;
    // `etcdctl put` keeps the newline of a value that it reads from standard input.
    for (std::string_view field : split(consume_until(value, '\n'), ' ')) {
      if (field == "etcd=yes") machine.runs_etcd = true;
      if (consume_prefix(field, "address=") && parse_address(field)) machine.address = field;
    }
    machines.push_back(std::move(machine));
  }
  return machines;
}

Result<std::vector<PoolMachine>> read_machines(Etcd& etcd) {
  const ReadRequest request{.from = std::string(kMemberKeyPrefix),
                            .to = end_of_prefix(kWitnessRecordPrefix)};
  const Page page = VXS_TRY(etcd.read(request));
  return parse_machines(page);
}

}  // namespace vxs::replication
