#include "replication/vms/old_mirrors.hh"

#include "replication/vms/pool_reader.hh"

namespace vxs::replication {
namespace {

/// Returns false if a guard has failed.
Result<bool> commit_cleanup(Etcd& etcd, const Transaction& transaction) {
  const CommitResult result = etcd.commit(transaction);
  if (result.outcome == CommitResult::Outcome::kUnknown) return io_error(result.error);
  return result.outcome == CommitResult::Outcome::kCommitted;
}

Result<void> drop_guest_values(Etcd& etcd, const std::string& host) {
  const std::string prefix = vm_prefix(host);
  const Page page = VXS_TRY(etcd.read({.from = prefix, .to = end_of_prefix(prefix)}));
  for (const KeyValue& entry : page.keys) {
    const std::string name = entry.key.substr(prefix.size());
    std::string value = entry.value;
    if (const auto vm = parse_vm(name, value)) {
      value = vm_to_json(*vm);
    } else if (const auto list = parse_last_boot(value); list && name == kLastBootKey) {
      value = last_boot_to_json(*list);
    }
    if (value == entry.value) continue;
    const Transaction update{.guards = {{entry.key, entry.revision}}, .puts = {{entry.key, value}}};
    VXS_TRY(commit_cleanup(etcd, update));
  }
  return {};
}

/// Returns false if the leader key has changed since `store` was read.
Result<bool> delete_old_journal(Etcd& etcd, const PoolStore& store) {
  const Page page = VXS_TRY(etcd.read({.from = leader_key_name(store.name)}));
  if (page.keys.empty()) return false;
  const KeyValue& entry = page.keys.front();
  auto key = parse_leader_key(entry.value);
  if (!key || key != store.leader) return false;
  key->seq = 0;
  return commit_cleanup(etcd, {.guards = {{entry.key, entry.revision}},
                               .deleted_prefixes = {journal_prefix(store.name)},
                               .puts = {{entry.key, format_leader_key(*key)}}});
}

}  // namespace

Result<OldMirrors> delete_old_mirrors(Etcd& etcd, std::int64_t now) {
  OldMirrors mirrors;
  const auto stores = VXS_TRY(read_pool(etcd, VmSelection::kRunning, now));
  for (const PoolStore& store : stores) {
    if (!store.leader || !is_mirror(store.leader->state)) continue;
    const bool is_running = store.is_reachable() && !is_released(store.leader->state);
    if (!is_running) VXS_TRY(drop_guest_values(etcd, store.name));
    const std::string prefix = journal_prefix(store.name);
    const Page chunks = VXS_TRY(
        etcd.read({.from = prefix, .to = end_of_prefix(prefix), .limit = 1, .keys_only = true}));
    if (chunks.keys.empty()) continue;
    const bool is_deleted = !is_running && VXS_TRY(delete_old_journal(etcd, store));
    (is_deleted ? mirrors.deleted : mirrors.running).push_back(store.name);
  }
  return mirrors;
}

}  // namespace vxs::replication
