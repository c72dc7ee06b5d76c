#include "replication/locks/lock_store.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <cerrno>

#include "protocol/escape.hh"
#include "replication/etcd/discovery.hh"

namespace vxs::replication {
namespace {

constexpr const char* kReleasesKey = "/vxs/lock/releases";

}  // namespace

Guard guard_unchanged(const std::string& key, const Page& page) {
  if (page.keys.empty()) return {.key = key};
  return {key, page.keys.front().revision, page.keys.front().value};
}

Result<LockTable> read_lock_table(Etcd& etcd) {
  LockTable table;
  for (ReadRequest request{.from = kLockPrefix, .to = end_of_prefix(kLockPrefix), .limit = 1000};
       ;) {
    const Page page = VXS_TRY(etcd.read(request));
    for (const KeyValue& lock : page.keys) {
      table[lock.key.substr(std::string_view(kLockPrefix).size())] = parse_holders(lock.value);
    }
    if (!page.more || page.keys.empty()) return table;
    request.from = page.keys.back().key + '\0';
  }
}

Error malformed_lock(const std::string& disk) {
  return {
      .kind = Error::Kind::kDamaged,
      .message = fmt::format("the lock {}{} is malformed", kLockPrefix, protocol::escaped(disk)),
      .hint = "check that no host uses the disk, and delete the key with etcdctl"};
}

Result<void> update_lock(Etcd& etcd, const std::string& disk, Transaction transaction,
                         const std::function<Result<void>(Holders&)>& change) {
  const ReadRequest request{.from = kLockPrefix + disk};
  const Page page = VXS_TRY(etcd.read(request));
  transaction.guards.push_back(guard_unchanged(request.from, page));
  const std::optional<Holders> before = parse_holders(transaction.guards.back().value);
  if (!before) return tl::unexpected(malformed_lock(disk));
  Holders holders = *before;
  VXS_TRY(change(holders));
  complete_migrations(holders);
  if (holders == *before) return {};
  if (holders.empty()) {
    transaction.deleted_keys.push_back(request.from);
  } else {
    transaction.puts.push_back({request.from, format_holders(holders)});
  }
  VXS_TRY(commit_or_fail(etcd, transaction));
  return {};
}

const LockReport* LockView::find_report(const std::string& boot_id) const {
  const auto found = std::ranges::find(reports, boot_id, &LockReport::boot_id);
  return found == reports.end() ? nullptr : &*found;
}

bool LockView::has_voter(const std::string& name) const {
  return std::ranges::count(voters, name, &EtcdMember::name) > 0;
}

bool LockView::has_witness(const std::string& name) const {
  const auto found = std::ranges::find(machines, name, &PoolMachine::name);
  return found != machines.end() && found->is_witness;
}

Result<LockView> read_lock_view(Etcd& etcd, const std::string& host) {
  const std::array requests{ReadRequest{.from = kGenerationKey}, machines_request(),
                            lock_reports_request(host), ReadRequest{.from = kReleasesKey}};
  const std::vector<Page> pages = VXS_TRY(etcd.read_batch(requests));
  const EtcdMembership cluster = VXS_TRY(etcd.membership());
  if (cluster.cluster != pages.at(0).cluster) return io_error(kClusterChanged);
  LockView view;
  view.machines = parse_machines(pages.at(1));
  view.generation_guard = guard_unchanged(kGenerationKey, pages.at(0));
  view.generation = parse_generation(view.generation_guard.value).value_or(LockGeneration{});
  view.releases_guard = guard_unchanged(kReleasesKey, pages.at(3));
  view.releases = parse_releases(view.releases_guard.value);
  Observation& observation = view.observation;
  observation.generation_number = view.generation.number;
  observation.generation_id = view.generation.id;
  observation.revision = pages.at(0).revision;
  observation.cluster.id = cluster.cluster;
  for (const EtcdMember& member : cluster.members) {
    if (member.is_learner) continue;
    view.voters.push_back(member);
    observation.cluster.voters.insert(fmt::format("{:x}", member.id));
  }
  for (const Member& member : parse_members(pages.at(1))) {
    observation.members.insert(member.name);
    if (member.name == host) view.added_at = member.revision;
  }
  for (const KeyValue& entry : pages.at(2).keys) {
    if (auto report = parse_lock_report(entry)) {
      observation.sequence = std::max(observation.sequence, report->sequence);
      view.reports.push_back(*std::move(report));
    }
  }
  return view;
}

Result<void> write_generation(Etcd& etcd, LockView& view, const LockGeneration& generation) {
  if (generation == view.generation) return {};
  const std::string value = format_generation(generation);
  const Transaction transaction{.guards = {view.generation_guard},
                                .puts = {{kGenerationKey, value}}};
  view.generation_guard.revision = VXS_TRY(commit_or_fail(etcd, transaction));
  view.generation_guard.value = value;
  view.generation = generation;
  view.observation.generation_number = generation.number;
  view.observation.generation_id = generation.id;
  return {};
}

Result<void> publish_releases(Etcd& etcd, LockView& view, const ReleaseList& releases) {
  ReleaseList merged = merge_releases(view.releases, releases);
  if (merged == view.releases) return {};
  const std::string value = format_releases(merged);
  const Transaction transaction{.guards = {view.releases_guard}, .puts = {{kReleasesKey, value}}};
  view.releases_guard.revision = VXS_TRY(commit_or_fail(etcd, transaction));
  view.releases_guard.value = value;
  view.releases = std::move(merged);
  return {};
}

Result<std::int64_t> commit_or_fail(Etcd& etcd, const Transaction& transaction) {
  const CommitResult result = etcd.commit(transaction);
  if (result.outcome == CommitResult::Outcome::kCommitted) return result.revision;
  if (result.outcome == CommitResult::Outcome::kUnknown) return io_error(result.error);
  return io_error("another client changed the locks at the same time", EAGAIN);
}

std::vector<EtcdMember> etcd_machines(const LockView& view) {
  std::vector<EtcdMember> servers = view.voters;
  for (const PoolMachine& machine : view.machines) {
    const auto address = parse_address(machine.address);
    // Only simulated hosts have loopback addresses, and they share one server.
    if (!machine.runs_etcd || !address || is_loopback(*address)) continue;
    const std::string host = address->substr(0, address->rfind(':'));
    servers.push_back({.name = machine.name, .urls = {fmt::format("https://{}:2379", host)}});
  }
  return servers;
}

bool is_registered_by_hand(const std::vector<PoolMachine>& machines, const std::string& name) {
  const auto machine = std::ranges::find(machines, name, &PoolMachine::name);
  if (machine != machines.end()) return machine->is_registered_by_hand;
  return !machines.empty() && std::ranges::all_of(machines, &PoolMachine::is_registered_by_hand);
}

std::string rejoin_advice(const LockView& view, const std::set<std::string>& names) {
  std::set<std::string> joining, adopting;
  for (const std::string& name : names)
    (is_registered_by_hand(view.machines, name) ? adopting : joining).insert(name);
  std::vector<std::string> steps;
  if (!joining.empty()) {
    steps.push_back(fmt::format("repeat 'vxs pool add NAME ADDRESS' and 'vxs pool join' for {}",
                                fmt::join(joining, ", ")));
  }
  if (!adopting.empty()) {
    steps.push_back(
        fmt::format("list this cluster of your own etcd in [replication] on {}, and run "
                    "'vxs pool confirm --restored' there",
                    fmt::join(adopting, ", ")));
  }
  return fmt::to_string(fmt::join(steps, "; "));
}

Error blocked_error(const LockGeneration& generation, const LockView& view) {
  const std::set<std::string> hosts = generation.awaited(view.observation.members);
  if (hosts.empty())
    return {.message = "new disk locks are blocked until the next heartbeat of any host"};
  return {
      .code = EBUSY,
      .message = fmt::format("new disk locks are blocked because {}: waiting for the locks of {}",
                             generation.blocked_by, fmt::join(hosts, ", ")),
      .hint = fmt::format("start vxenstored-replicate.service there. After a restore, {}. {}",
                          rejoin_advice(view, hosts), release_advice(hosts))};
}

Error with_outage_advice(Error error, bool uses_own_etcd) {
  if (error.kind != Error::Kind::kIo || !error.hint.empty()) return error;
  error.hint = uses_own_etcd
                   ? "check etcd's members. If etcd was restored, list the restored cluster in "
                     "[replication], and run 'vxs pool confirm --restored' here"
                   : "check 'journalctl -u vxenstored-etcd' on etcd's members. If the pool was "
                     "restored or this host was removed, repeat 'vxs pool add NAME ADDRESS' and "
                     "'vxs pool join' for it";
  return error;
}

Result<PoolLocks> read_pool_locks(Etcd& etcd) {
  LockView view = VXS_TRY(read_lock_view(etcd, ""));
  PoolLocks locks;
  locks.table = VXS_TRY(read_lock_table(etcd));
  locks.reports = std::move(view.reports);
  const bool is_unused =
      view.generation.number == 0 && locks.table.empty() && locks.reports.empty();
  const LockGeneration generation = check_generation(view.generation, view.observation, {});
  if (!generation.is_open() && !is_unused) {
    locks.blocked = blocked_error(generation, view).text();
    locks.awaited = generation.awaited(view.observation.members);
  }
  locks.is_restoring = generation.is_restoring();
  locks.cluster = view.observation.cluster.id;
  locks.machines = view.machines;
  for (const EtcdMember& server : etcd_machines(view)) {
    if (!view.has_voter(server.name)) locks.outside_etcd.insert(server.name);
  }
  return locks;
}

}  // namespace vxs::replication
