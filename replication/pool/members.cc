#include "replication/pool/members.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/base/text.hh"

namespace vxs::replication {
namespace {

constexpr std::string_view kWitnessRecordPrefix = "/vxs/pool/witness/";

}  // namespace

std::string member_key_name(std::string_view name) {
  return fmt::format("{}{}", kMemberKeyPrefix, name);
}

ReadRequest members_request() { return prefix_request(kMemberKeyPrefix); }

std::vector<Member> parse_members(const Page& page) {
  std::vector<Member> members;
  for (const PoolMachine& machine : parse_machines(page)) {
    if (machine.is_witness) continue;
    members.push_back({.name = machine.name,
                       .address = parse_address(machine.address).value_or(""),
                       .revision = machine.revision});
  }
  return members;
}

Result<std::vector<Member>> read_members(Etcd& etcd) {
  const Page page = VXS_TRY(etcd.read(members_request()));
  return parse_members(page);
}

const Member* find_member(const std::vector<Member>& members, std::string_view name) {
  const auto found = std::ranges::find(members, name, &Member::name);
  return found == members.end() ? nullptr : &*found;
}

std::string not_a_member(std::string_view name) {
  return fmt::format(
      "{} is not a member of the pool: add it with 'vxs pool add', or in your own etcd with "
      "'etcdctl put {} address=ADDRESS'",
      name, member_key_name(name));
}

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
      if (field.starts_with("etcd=")) machine.is_registered_by_hand = false;
      if (field == "etcd=yes") machine.runs_etcd = true;
      if (consume_prefix(field, "address=") && parse_address(field)) machine.address = field;
    }
    machines.push_back(std::move(machine));
  }
  return machines;
}

ReadRequest machines_request() {
  return {.from = std::string(kMemberKeyPrefix), .to = end_of_prefix(kWitnessRecordPrefix)};
}

Result<std::vector<PoolMachine>> read_machines(Etcd& etcd) {
  const Page page = VXS_TRY(etcd.read(machines_request()));
  return parse_machines(page);
}

}  // namespace vxs::replication
