// Resolves a VM's name, domid or UUID to a domain instance in the history, and formats VM labels.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {

/// A domain instance: a domid and the range of sequence numbers during which it belonged to one VM.
struct DomainInstance {
  DomId domid = 0;
  Seq from_seq = 0;      ///< 0 selects all instances of the domid up to `to_seq`.
  Seq to_seq = ~Seq{0};  ///< ~0 if the instance still exists.
  friend bool operator==(const DomainInstance&, const DomainInstance&) = default;
};

/// Returns the sequence number of the record that created the VM's domain path, or 0 if the path
/// does not exist.
[[nodiscard]] Result<Seq> creation_seq(const TreeView& tree, DomId domid);

/// Finds the domain instance that `text` names:
///   5, dom5        all instances of the domid
///   web1, web1/7   the existing VM with that name (and domid), or else the most recent one
///   a UUID         the existing domain with that UUID, or else the most recent one
///   dom5#161       the instance with that incarnation
/// Each form may be followed by @REV to select the instance that existed at that revision. During a
/// migration to the same host, a name or UUID selects the source until its memory has been sent,
/// and then the destination.
///
/// `as_of` is the commit that determines which VMs exist. Finding a name that no longer exists
/// requires a search of all earlier commits; if `search_history` is false, the lookup fails
/// instead. Errors: kNotFound, kInvalid (bad syntax, or several running VMs have the name), kIo.
[[nodiscard]] Result<DomainInstance> find_vm(const Repository& repository, const ObjectId& as_of,
                                             std::string_view text, bool search_history = true);

/// Returns all instances up to `as_of` that had this UUID, newest first. Errors: kNotFound (there
/// is none), kInvalid, kIo.
[[nodiscard]] Result<std::vector<DomainInstance>> find_vms_by_uuid(const Repository& repository,
                                                                   const ObjectId& as_of,
                                                                   std::string_view uuid);

/// Returns whether `text` has neither a domid nor a revision, and so means the same on any host.
[[nodiscard]] bool is_vm_name_or_uuid(std::string_view text);

/// Returns whether any domain on `main` has had this name or UUID, including the destination of a
/// failed migration. Errors: kIo, kDamaged.
[[nodiscard]] Result<bool> mentions_vm(const Repository& repository, std::string_view text);

/// xl appends this to the name of the destination of a migration.
inline constexpr std::string_view kIncomingSuffix = "--incoming";

/// The VM that a domain belongs to. During a migration, xenopsd gives each of the two domains a
/// temporary UUID, and stores the VM's own in /vm/TEMPORARY/final-uuid for the destination and in
/// /vm/TEMPORARY/origin-uuid for the source (Domain.make and VM.rename in xenopsd).
struct VmIdentity {
  /// Ordered by how closely the domain represents the VM.
  enum class Migration : std::uint8_t { kOutgoing, kIncoming, kNone };
  std::string uuid;  ///< Empty if unknown.
  Migration migration = Migration::kNone;
};
/// Follows the domain's `vm` node in `tree`. Unlike a new handle, which the daemon only notices
/// within seconds, a change to this node is recorded when it happens.
[[nodiscard]] VmIdentity vm_identity_in(const TreeView& tree, DomId domid);

/// Returns "web1 (dom1)", or "dom1" if `name` is empty. `name` must already be escaped.
[[nodiscard]] std::string vm_label(std::string_view name, DomId domid);

struct NameAndDomid {
  std::string_view name;
  DomId domid = 0;
};
/// Splits "web1 (dom1)" or its shorthand "web1/1". Returns nullopt for any other form. The name
/// points into `text`.
[[nodiscard]] std::optional<NameAndDomid> parse_vm_label(std::string_view text);

/// Returns the contents of the domain's file in `.special/domains`, or "" if `tree` has none.
[[nodiscard]] std::string domain_file(const Repository& repository, const ObjectId& tree,
                                      DomId domid);

/// Returns `perms` as GET_PERMS reported them at the time of `tree`: without dead entries
/// (protocol::PermEntry::can_die()).
[[nodiscard]] Result<std::vector<protocol::PermEntry>> visible_permissions(
    const TreeView& tree, const std::vector<protocol::PermEntry>& perms);

/// Returns true if `tree` contains the nodes of this instance, rather than those of another VM with
/// the same domid. Always true if `vm` selects all instances of a domid.
[[nodiscard]] Result<bool> instance_exists(const TreeView& tree, const DomainInstance& vm);

/// Returns a VM's name in `tree`, formatted as in commit messages, or "" if it has none.
[[nodiscard]] std::string vm_name_in(const TreeView& tree, DomId domid);

struct NamedGuest {
  std::string name;  ///< Neither escaped nor truncated.
  DomId domid = 0;
  Seq seq = 0;  ///< A revision at which the guest had this name.
};
/// Lists the guests in `tree`, which is the state at `seq`. Errors: kIo.
[[nodiscard]] Result<std::vector<NamedGuest>> list_named_guests(const TreeView& tree, Seq seq);
/// Lists the guests of each snapshot up to `as_of`, newest first. A search of the index for a name
/// also needs this list, because the index has only the names that a request set. Errors: kIo.
[[nodiscard]] Result<std::vector<NamedGuest>> list_guests_in_snapshots(const Repository& repository,
                                                                       const ObjectId& as_of);

/// Formats labels that find_vm() accepts: "web1 (dom7)", or "dom7" if the name is unknown. Caches
/// one name for each domain instance, because callers print many labels. `repository` must outlive
/// this object.
class VmLabels {
 public:
  explicit VmLabels(const Repository& repository) : repository_(repository) {}
  /// Returns the label of the VM that had `domid` just after `commit` or, failing that, just
  /// before.
  [[nodiscard]] std::string label(const HistoryCommit& commit, DomId domid);
  /// Abbreviates a path under a guest's domain path, as in "web1:device/vif/0/state". Uses "domN:"
  /// if the name is unknown or contains special characters. Other paths are returned unchanged.
  [[nodiscard]] std::string path(const HistoryCommit& commit, std::string_view path);
  [[nodiscard]] const Repository& repository() const noexcept { return repository_; }

 private:
  /// Identifies an instance by its domid and the sequence number that created its domain path,
  /// which differs for every instance.
  using InstanceKey = std::pair<DomId, Seq>;
  /// Returns "" if the name is unknown.
  [[nodiscard]] const std::string& name(const HistoryCommit& commit, DomId domid);
  const Repository& repository_;
  struct Instance {
    std::string name;
    Seq seen_seq = 0;      ///< The instance existed from its creation at least until this record.
    ObjectId seen_tree{};  ///< The tree in which it was last found.
  };
  std::map<InstanceKey, Instance> instances_;
};

}  // namespace vxs::store::reader
