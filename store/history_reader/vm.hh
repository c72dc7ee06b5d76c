// VMs as people name them: which domid, and which part of the history is about that life of it.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/ids.hh"
#include "store/history_reader/commit.hh"
#include "store/history_reader/repository.hh"
#include "store/history_reader/tree_view.hh"

namespace vxs::store::reader {

/// A domid and the Seqs at which it was this VM.
struct VmLife {
  DomId domid = 0;
  Seq from = 0;      ///< 0: all lives of the domid up to `to`
  Seq to = ~Seq{0};  ///< ~0: it is there now
  friend bool operator==(const VmLife&, const VmLife&) = default;
};

/// Understands
///   5, dom5        the domid, in all its lives
///   web1, web1/7   the VM of that name (and domid): the one that is there, else the last one
///   a UUID         the domain that has it, else the last one that had it
///   dom5#161       the life with that incarnation
/// and behind each of them @MOMENT (moment.hh): the life at that time. `now` is the commit that "is
/// there" means. A name that is not there costs a look at all commits before it, unless `ever` is
/// false: then it is not found. Errors: kNotFound, kUsage, kUnreadable.
[[nodiscard]] ReadResult<VmLife> find_vm(const Repository& repository, const ObjectId& now,
                                         std::string_view text, bool ever = true);

/// Returns "web1 (dom1)", or "dom1" if `name` is empty. `name` must already be escaped.
[[nodiscard]] std::string vm_label(std::string_view name, DomId domid);

struct NameAndDomid {
  std::string_view name;
  DomId domid = 0;
};
/// Splits "web1 (dom1)" or its shorthand "web1/1". Returns nullopt for any other form. The name
/// points into `text`.
[[nodiscard]] std::optional<NameAndDomid> parse_vm_label(std::string_view text);

/// Whether `text` has the form of a UUID.
[[nodiscard]] bool looks_like_uuid(std::string_view text) noexcept;

/// The domain's file in `.special/domains` of a commit's tree; "" if it has none.
[[nodiscard]] std::string domain_file(const Repository& repository, const ObjectId& tree,
                                      DomId domid);

/// Whether a tree has the nodes of that life, and not those of another VM with its domid. Of all
/// lives of a domid: true.
[[nodiscard]] ReadResult<bool> is_there(const TreeView& tree, const VmLife& vm);

/// The name of a VM in a tree, as commits show it; "" if it has none.
[[nodiscard]] std::string vm_name_in(const TreeView& tree, DomId domid);

/// Makes labels that find_vm() understands: "web1 (dom7)", or "dom7" if the name is unknown. Caches
/// the last name of each life, because callers print many.
class VmLabels {
 public:
  explicit VmLabels(const Repository& repository) : repository_(repository) {}
  /// Of a VM that was there after the commit or before it.
  [[nodiscard]] std::string of(const HistoryCommit& commit, DomId domid);
  /// "web1:device/vif/0/state" for a path in the home of a VM with a plain name, else the path.
  [[nodiscard]] std::string path(const HistoryCommit& commit, std::string_view path);
  [[nodiscard]] const Repository& repository() const noexcept { return repository_; }

 private:
  /// Whatever ends a life changes the Seq with which its home was made.
  using Life = std::pair<DomId, Seq>;
  /// "" if the name is unknown.
  [[nodiscard]] const std::string& name(const HistoryCommit& commit, DomId domid);
  const Repository& repository_;
  std::map<Life, std::string> names_;
};

}  // namespace vxs::store::reader
