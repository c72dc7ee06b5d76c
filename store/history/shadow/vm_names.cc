#include "store/history/shadow/vm_names.hh"

#include <algorithm>

#include "store/history/format/message_parts.hh"
#include "store/history/format/xen_path.hh"

namespace vxs::store {

std::string VmNames::lookup(DomId domid) {
  const auto it = names_.find(domid);
  return it != names_.end() ? it->second : names_.emplace(domid, read(domid)).first->second;
}

std::string VmNames::read(DomId domid) {
  const auto found = tree_.locate("/local/domain/" + std::to_string(domid) + "/name");
  if (!found || !found->entry || found->entry->mode != EntryMode::kFile) return {};
  std::string name;
  if (!objects_.read(found->entry->id, ObjectType::kBlob, name)) return {};
  if (name.ends_with('\n')) name.pop_back();
  return format_vm_name(name);
}

void VmNames::begin_record(std::span<const Change> changes) {
  constexpr std::string_view kDomainPrefix = "/local/domain/";
  constexpr std::size_t kMaxDomidDigits = 5;
  for (const Change& change : changes) {
    if (!change.path.starts_with(kDomainPrefix)) continue;
    const std::string_view rest = change.path.substr(kDomainPrefix.size());
    const std::size_t slash = rest.find('/');
    if (slash == std::string_view::npos ? rest.size() > kMaxDomidDigits
                                        : rest.substr(slash) != "/name") {
      continue;
    }
    const auto domid = parse_xen_path(change.path).domid;
    if (!domid) continue;
    if (change.kind == ChangeKind::kRemove) {
      (void)lookup(*domid);
      removed_.push_back(*domid);
    } else {
      names_.erase(*domid);
    }
  }
}

void VmNames::end_record() {
  for (const DomId domid : removed_) names_.erase(domid);
  removed_.clear();
}

}  // namespace vxs::store
