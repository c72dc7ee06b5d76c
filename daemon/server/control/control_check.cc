#include "daemon/server/control/control_check.hh"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

#include "protocol/escape.hh"

namespace vxs::daemon {
namespace {

constexpr std::size_t kMaxFindings = 20;

/// Compares each guest's account with the watches, transactions and output of its connection.
void check_connections(const ControlContext& context,
                       const std::function<void(std::string)>& report) {
  for (const auto& [id, connection] : context.connections) {
    if (!connection->account) continue;
    const Account& account = *connection->account;
    Account::Memory memory = account.memory();
    memory.transactions = memory.watches = memory.queue = 0;
    const auto watches = context.domains.watches_in_order(id);
    for (const store::Watch* watch : watches) {
      memory.watches += static_cast<std::int64_t>(watch->path().size() + watch->token().size());
    }
    for (const auto& [tx, branch] : connection->branches) {
      memory.transactions += static_cast<std::int64_t>(branch->charged_bytes());
    }
    memory.queue = static_cast<std::int64_t>(connection->outbox.charged_bytes());
    if (memory != account.memory() ||
        account.usage(config::Quota::kWatches).used != watches.size() ||
        account.usage(config::Quota::kTransactions).used != connection->branches.size()) {
      report(fmt::format(
          "domain {}: accounting mismatch: recorded watches {} ({} bytes), transactions {} "
          "({} bytes), queue {} bytes; actual {} ({} bytes), {} ({} bytes), {} bytes",
          account.owner().domid, account.usage(config::Quota::kWatches).used,
          account.memory().watches, account.usage(config::Quota::kTransactions).used,
          account.memory().transactions, account.memory().queue, watches.size(), memory.watches,
          connection->branches.size(), memory.transactions, memory.queue));
    }
  }
}

}  // namespace

ControlResult check_store(const ControlContext& context) {
  std::vector<std::string> findings;
  const auto report = [&findings](std::string message) {
    if (findings.size() < kMaxFindings) findings.push_back(std::move(message));
  };
  const store::Tree& tree = context.head.tree();
  const Seq head_seq = context.head.seq();
  std::size_t nodes = 0;
  tree.walk([&](std::string_view path, const store::Node& node) {
    ++nodes;
    std::size_t children = 0;
    std::size_t name_bytes = 0;
    for (store::NodeCursor child(node); child; child.next()) {
      ++children;
      name_bytes += child->name().size() + 1;
      if (node.find_child(child->name()) != &*child) {
        report(fmt::format("{}: child {} is listed but cannot be found by name",
                           protocol::escaped(path), protocol::escaped(child->name())));
      }
    }
    if (children != node.child_count() || name_bytes != node.child_names_bytes()) {
      report(fmt::format("{}: child count mismatch: recorded {} ({} bytes), actual {} ({} bytes)",
                         protocol::escaped(path), node.child_count(), node.child_names_bytes(),
                         children, name_bytes));
    }
    if (!node.perms() || node.perms()->entries().empty()) {
      report(fmt::format("{}: permission list is empty", protocol::escaped(path)));
    }
    if (node.generation() > head_seq) {
      report(fmt::format("{}: generation {} is greater than the latest sequence number {}",
                         protocol::escaped(path), node.generation(), head_seq));
    }
    return true;
  });
  if (nodes != tree.node_count()) {
    report(fmt::format("node count mismatch: recorded {}, actual {}", tree.node_count(), nodes));
  }
  for (auto& finding : context.accounts.check(tree)) report(std::move(finding));
  check_connections(context, report);
  if (findings.empty()) return "OK";
  std::string text;
  for (const auto& finding : findings) {
    context.observer.error(fmt::format("control check: {}", finding));
    text += finding + "\n";
  }
  text.resize(std::min(text.size(), protocol::kMaxPayload - 1));
  return text;
}

}  // namespace vxs::daemon
