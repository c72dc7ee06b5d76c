#include "tests/fuzz/core/audit.hh"

namespace vxs::fuzz {

void audit_state(daemon::Server& server, const Model& model, Invariant invariant) {
  const World& world = model.world();
  require(transactions::test::same_content(server.head().tree(), world.head), invariant,
          "the tree is not the result of the successful requests");
  for (const auto& [domid, expected] : world.domains) {
    const daemon::Domain* const domain = server.domains().find(domid);
    require(domain != nullptr && domain->incarnation == expected.incarnation &&
                domain->connection == expected.connection && domain->target == expected.target &&
                domain->features.value_or(15) == expected.features,
            invariant, "the state of dom{} is wrong", domid);
  }
  for (const auto& [id, session] : model.sessions()) {
    const auto& watches = server.domains().session(id).watches;
    require(watches.size() == session.watcher.watches().size(), invariant,
            "connection {} has {} watches", id, watches.size());
    for (const Watch& expected : session.watcher.watches()) {
      const store::Watch* const watch = watches.find(expected.path, expected.token);
      require(watch != nullptr && watch->relative() == (expected.prefix != 0) &&
                  watch->depth.has_value() == expected.depth.has_value(),
              invariant, "the watch of connection {} on {} is wrong", id, expected.path);
    }
  }
}

void audit_accounts(daemon::Server& server, const Model& model) {
  const World& world = model.world();
  for (const auto& entry : model.sessions()) {
    const Session& session = entry.second;
    const DomId domid = session.sender.domid;
    if (domid == 0 || world.has_ended(domid)) continue;
    const daemon::Connection* const connection = server.find_connection(entry.first);
    require(connection != nullptr && connection->account, kQuota, "dom{} has no account", domid);
    const daemon::Account& account = *connection->account;
    const auto compare = [domid](std::string_view what, auto actual, auto expected) {
      require(std::cmp_equal(actual, expected), kQuota, "dom{}: {}: {} instead of {}", domid, what,
              actual, expected);
    };
    for (const auto& info : config::quota_infos())
      compare(info.name, account.limit(info.quota), world.quota(domid, info.quota));

    const daemon::Account::Memory& memory = account.memory();
    const Usage usage = world.usage(world.head, domid);
    compare("owned nodes", account.usage(Quota::kNodes).used, usage.nodes);
    compare("memory of nodes", memory.nodes, usage.bytes);
    compare("registered watches", account.usage(Quota::kWatches).used,
            session.watcher.watches().size());
    compare("memory of watches", memory.watches, session.watcher.bytes());
    compare("total memory", account.usage(Quota::kMemory).used,
            memory.nodes + memory.watches + memory.transactions + memory.queue);

    // These charges have an overhead, which must end with the last message or transaction.
    const auto covers = [](std::int64_t charge, auto bytes, bool is_empty) {
      return is_empty ? charge == 0 : std::cmp_greater_equal(charge, bytes);
    };
    const std::size_t unsent = connection->outbox.unsent_bytes();
    require(covers(memory.queue, unsent, unsent == 0), kQuota,
            "dom{} is charged {} for {} unsent bytes", domid, memory.queue, unsent);
    require(unsent <= 2 * session.highest_memory_quota + 2 * protocol::kMaxPayload, kQuota,
            "dom{} exceeds its memory quota with {} unsent bytes", domid, unsent);
    if (connection->branch_loader || session.may_repeat_request()) continue;
    std::int64_t bytes = 0;
    for (const auto& [id, transaction] : session.transactions) bytes += transaction.bytes();
    compare("open transactions", account.usage(Quota::kTransactions).used,
            session.transactions.size());
    require(covers(memory.transactions, bytes, session.transactions.empty()), kQuota,
            "dom{} is charged {} for transactions of {} bytes", domid, memory.transactions, bytes);
  }
}

void audit_leftovers(daemon::Server& server, const Model& model) {
  const World& world = model.world();
  for (const DomId domid : server.domains().ids())
    require(world.is_running(domid), kLifetime, "the destroyed dom{} is never removed", domid);
  for (const auto& [owner, account] : server.accounts().all()) {
    require(!world.is_dead({.domid = owner.domid, .incarnation = owner.incarnation}), kLifetime,
            "the account of dom{} outlives it", owner.domid);
  }
  for (const auto& [id, state] : server.domains().state().connections)
    require(model.sessions().contains(id), kLifetime, "the state of connection {} outlives it", id);
  std::size_t watches = 0;
  std::size_t transactions = 0;
  for (const auto& [id, session] : model.sessions()) {
    watches += session.watcher.watches().size();
    transactions += session.transactions.size() + (session.may_repeat_request() ? 1 : 0);
  }
  require(server.connection_count() == model.sessions().size(), kLifetime, "a connection leaks");
  require(server.watches().size() == watches, kQuota, "a watch leaks");
  require(server.branch_count() <= transactions, kQuota, "a transaction leaks");
}

}  // namespace vxs::fuzz
