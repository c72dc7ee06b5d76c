#include "tests/fuzz/core/audit.hh"

#include "daemon/server/initial_tree.hh"
#include "store/migration/export_state.hh"
#include "store/migration/import_state.hh"

namespace vxs::fuzz {
namespace {

/// `max_depth` is the largest depth that `watches` can represent, or -1 if it has none.
void compare_watches(const store::WatchSet& watches, const Session& session, std::int64_t max_depth,
                     Invariant invariant) {
  const DomId domid = session.sender.domid;
  require(watches.size() == session.watcher.watches().size(), invariant,
          "a connection of dom{} has {} watches", domid, watches.size());
  const store::Watch* previous = nullptr;
  for (const Watch& expected : session.watcher.watches()) {
    const store::Watch* const watch = watches.find(expected.path, expected.token);
    const bool has_depth = expected.depth && max_depth >= 0;
    require(watch != nullptr && watch->relative() == (expected.prefix != 0) &&
                (has_depth && expected.depth <= max_depth ? watch->depth == expected.depth
                                                          : has_depth || !watch->depth) &&
                (previous == nullptr || previous->number < watch->number),
            invariant, "the watch of dom{} on {} is wrong", domid, expected.path);
    previous = watch;
  }
}

constexpr std::int64_t kMaxExactDepth = 1000;

}  // namespace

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
  for (const auto& [id, session] : model.sessions())
    compare_watches(server.domains().session(id).watches, session, kMaxExactDepth, invariant);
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
  const bool is_all_read = std::ranges::all_of(model.sessions(), [&server](const auto& entry) {
    const daemon::Connection* const connection = server.find_connection(entry.first);
    return connection != nullptr && connection->outbox.empty() && connection->held.payload.empty();
  });
  for (const auto& [owner, account] : server.accounts().all()) {
    require(!world.is_dead({.domid = owner.domid, .incarnation = owner.incarnation}), kLifetime,
            "the account of dom{} outlives it", owner.domid);
    require(account->usage(Quota::kOutstanding).used == 0 || !is_all_read, kQuota,
            "dom{} is charged for a finished request", owner.domid);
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
  require(transactions != 0 || server.head().old_version_bytes() == 0, kQuota,
          "an old version of the tree leaks");
}

void audit_hot_swap(daemon::Server& server, const Model& model,
                    store::migration::stream::Version version) {
  namespace migration = store::migration;
  const World& world = model.world();
  const store::SystemState& system = server.domains().state();
  std::vector<migration::LiveConnection> connections;
  for (const auto& [id, session] : model.sessions()) {
    const DomId domid = session.sender.domid;
    migration::LiveConnection& live = connections.emplace_back();
    live.id = id;
    if (world.domains.contains(domid) && world.domains.at(domid).connection == id) {
      live.ring = domid;
    } else {
      live.fd = static_cast<std::int32_t>(id);
    }
    if (const daemon::Connection* const connection = server.find_connection(id))
      live.output = connection->outbox.sendable();
  }
  if (!world.is_introduced(0)) return;  // the stream would invent its ring
  const auto saved = migration::export_state(server.head().tree(), system, connections,
                                             {.version = version, .offered_features = 15});
  require(saved.has_value(), kDurability, "the state cannot be saved");

  store::PermTable perms;
  store::TreeStats stats;
  store::Tree tree = daemon::initial_tree(stats, perms, 0);
  migration::ImportOptions options{.offered_features = 15};
  for (const auto& [domid, domain] : world.domains) options.live_domains.insert(domid);
  const auto loaded = migration::import_state(saved->stream, options, perms, tree);
  require(loaded && loaded->connections.size() == connections.size() &&
              tree.node_count() + 2 == world.head.nodes().size(),
          kDurability, "the saved state cannot be loaded");

  const auto is_current = [&loaded](const protocol::PermEntry& entry) {
    return entry.incarnation != kIncarnationStale && !loaded->system.is_dead(entry);
  };
  for (const auto& [path, expected] : world.head.nodes()) {
    const store::Node* const node = tree.find(path);
    require(node != nullptr && node->value() == expected.value, kDurability,
            "a hot swap changes {}", path);
    std::vector<std::string> children;
    for (store::NodeCursor child(*node); child; child.next()) children.emplace_back(child->name());
    Perms alive = expected.perms;
    if (world.is_dead(alive[0])) alive[0] = {.access = alive[0].access};
    std::erase_if(alive, [&world](const auto& entry) { return world.is_dead(entry); });
    const auto is_same = [&](const protocol::PermEntry& now, const protocol::PermEntry& old) {
      return now.domid == old.domid && now.access == old.access &&
             is_current(now) == (old.incarnation != kIncarnationStale);
    };
    require(children == expected.children &&
                std::ranges::equal(node->perms()->entries(), alive, is_same),
            kDurability, "a hot swap changes the children or the permissions of {}", path);
  }

  const bool has_settings = version != migration::stream::Version::k1;
  for (std::size_t i = 0; i < connections.size(); ++i) {
    const migration::LiveConnection& old = connections[i];
    const migration::LiveConnection& now = loaded->connections[i];
    require(now.ring == old.ring && now.fd == old.fd && now.output == old.output, kDurability,
            "a hot swap changes connection {}", old.id);
    const auto state = loaded->system.connections.find(now.id);
    compare_watches(
        state == loaded->system.connections.end() ? store::WatchSet() : state->second.watches,
        model.sessions().at(old.id), has_settings ? kMaxExactDepth : -1, kDurability);
    if (old.ring.value_or(0) == 0) continue;
    const Domain& expected = world.domains.at(*old.ring);
    const auto& domain = loaded->system.domains.at(*old.ring);
    require(domain.target == expected.target &&
                (!has_settings || (domain.features.value_or(15) == expected.features &&
                                   domain.quotas == system.domains.at(*old.ring).quotas)),
            kDurability, "a hot swap changes dom{}", *old.ring);
  }
}

}  // namespace vxs::fuzz
