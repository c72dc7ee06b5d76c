#include "store/history/shadow/vm_names.hh"

#include <algorithm>

#include "store/history/format/history_source.hh"
#include "store/history/format/message_parts.hh"
#include "store/xen/paths.hh"

namespace vxs::store {

std::string VmNames::lookup_trusted(DomId domid) {
  const Name& name = find(domid);
  return name.is_trusted ? name.text : std::string();
}

const VmNames::Name& VmNames::find(DomId domid) {
  const auto it = names_.find(domid);
  return it != names_.end() ? it->second : names_.emplace(domid, read(domid)).first->second;
}

VmNames::Name VmNames::read(DomId domid) {
  const auto found = tree_.locate(xen::domain_path(domid, "name"));
  if (!found || !found->entry || found->entry->mode != EntryMode::kFile) return {};
  std::string name;
  if (!tree_.read_value(found->entry->id, name)) return {};
  if (name.ends_with('\n')) name.pop_back();
  return {format_vm_name(name), is_protected_from_guests(*found)};
}

bool VmNames::is_protected_from_guests(const ShadowTree::Lookup& leaf) {
  if (!tree_.load_meta(*leaf.container)) return false;
  const auto line = find_meta_line(leaf.container->meta.bytes(), leaf.name);
  const auto perms = line ? parse_permissions(line->permissions) : std::nullopt;
  if (!perms || perms->empty()) return false;
  if (are_permissions_unknown(*perms)) return true;  // The history was ingested.
  const auto is_privileged = [this](const protocol::PermEntry& entry) {
    return std::ranges::find(privileged_, entry.domid) != privileged_.end();
  };
  const auto denies_writes = [](const protocol::PermEntry& entry) {
    return entry.access == protocol::Access::kNone || entry.access == protocol::Access::kRead;
  };
  // The first entry names the owner, and sets the access of all unlisted domains.
  return is_privileged(perms->front()) && denies_writes(perms->front()) &&
         std::ranges::all_of(*perms, [&](const protocol::PermEntry& entry) {
           return is_privileged(entry) || denies_writes(entry);
         });
}

void VmNames::begin_record(std::span<const Change> changes) {
  for (const Change& change : changes) {
    std::string_view key = change.path;
    const auto domid = xen::consume_domain_path(key);
    if (!domid || (!key.empty() && key != "name")) continue;
    changed_.push_back(*domid);
    if (change.kind == ChangeKind::kRemove) {
      (void)lookup(*domid);
    } else {
      names_.erase(*domid);
    }
  }
}

void VmNames::end_record() {
  for (const DomId domid : changed_) names_.erase(domid);
  changed_.clear();
}

}  // namespace vxs::store
