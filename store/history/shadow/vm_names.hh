// Looks up VM names for commit subjects. The name is the value of /local/domain/N/name in the
// history's tree after the current record, or before it if the record removes the VM.
#pragma once

#include <span>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "store/history/shadow/shadow_tree.hh"
#include "store/tree/change.hh"

namespace vxs::store {

/// A pure cache of the tree, so the same records produce the same names regardless of when the
/// writer was opened. `tree` must outlive this object.
class VmNames {
 public:
  /// `privileged` lists the domains that are not guests.
  VmNames(ShadowTree& tree, std::vector<DomId> privileged)
      : tree_(tree), privileged_(std::move(privileged)) {}

  /// Returns the name formatted for a commit message, or "" if the VM has no usable name (see
  /// format_vm_name()).
  [[nodiscard]] std::string lookup(DomId domid) { return find(domid).text; }
  /// Like lookup(), but also returns "" if a guest may write the name.
  [[nodiscard]] std::string lookup_trusted(DomId domid);
  /// Call this before applying a record's changes to the tree.
  void begin_record(std::span<const Change> changes);
  /// Call this after building the record's commit message.
  void end_record();
  /// Call this when the tree has been replaced.
  void clear() {
    names_.clear();
    changed_.clear();
  }

 private:
  struct Name {
    std::string text;
    bool is_trusted = false;
  };
  [[nodiscard]] const Name& find(DomId domid);
  [[nodiscard]] Name read(DomId domid);
  [[nodiscard]] bool is_protected_from_guests(const ShadowTree::Lookup& leaf);

  ShadowTree& tree_;
  std::vector<DomId> privileged_;
  std::unordered_map<DomId, Name> names_;
  std::vector<DomId> changed_;
};

}  // namespace vxs::store
