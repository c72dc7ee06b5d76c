#include "transactions/recent_names.hh"

#include <algorithm>
#include <utility>

#include "store/xen/paths.hh"
#include "store/xen/toolstack_nodes.hh"
#include "transactions/rights.hh"

namespace vxs::transactions {
namespace {

/// The toolstack runs in dom0 or in the control domain, which owns the root.
bool is_writable_by_guests(const store::Tree& tree, const store::Node& node) {
  const DomId control_domid = tree.root().perms()->entries().front().domid;
  const auto is_guest = [&](const auto& entry) {
    return entry.domid != 0 && entry.domid != control_domid;
  };
  const auto can_write = [](const auto& entry) {
    return (static_cast<Rights>(entry.access) & kRightWrite) != 0;
  };
  const auto entries = node.perms()->entries();
  return is_guest(entries.front()) || can_write(entries.front()) ||
         std::ranges::any_of(
             entries, [&](const auto& entry) { return is_guest(entry) && can_write(entry); });
}

}  // namespace

bool RecentNames::writes_name(const store::Change& change) noexcept {
  return !change.value.empty() && xen::is_domain_name_path(change.path);
}

void RecentNames::add_commit(const store::Tree& before, const store::Tree& after,
                             std::span<const store::Change> changes, Seq seq, DomId author) {
  for (const store::Change& change : changes) {
    const auto has_name = [&change](const store::Tree& tree) {
      const store::Node* const node = tree.find(change.path);
      return node != nullptr && node->value() == change.value;
    };
    if (writes_name(change) && has_name(after) && !has_name(before))
      namings_.push_back({std::string(change.path), std::string(change.value), seq, author});
  }
  for (; namings_.size() > kCapacity; namings_.pop_front()) complete_after_ = namings_.front().seq;
}

std::optional<RecentNames::Naming> RecentNames::find_duplicate(const store::Change& write,
                                                               Seq since,
                                                               const store::Tree& head) const {
  for (auto naming = namings_.rbegin(); naming != namings_.rend() && naming->seq > since;
       ++naming) {
    if (naming->name == write.value && naming->path != write.path) return *naming;
  }
  if (since >= complete_after_) return std::nullopt;
  for (std::string& path : xen::find_domain_name_paths(head, write.value)) {
    const store::Node& node = *head.find(path);
    if (path != write.path && node.generation() > since && !is_writable_by_guests(head, node))
      return Naming{std::move(path), std::string(write.value), node.generation()};
  }
  return std::nullopt;
}

}  // namespace vxs::transactions
