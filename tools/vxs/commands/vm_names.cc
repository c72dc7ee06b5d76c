#include "tools/vxs/commands/vm_names.hh"

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Whether `key` records a change to the name node of a guest.
bool is_guest_name_key(const store::CommitKey& key) {
  return key.is_node() && xen::is_domain_name_path(key.text) && xen::parse(key.text).domid != 0;
}

DomId domid_of(std::string_view path) { return xen::parse(path).domid.value_or(0); }

class NameLister {
 public:
  NameLister(Context& context, std::uint64_t limit, const reader::Repository& repository)
      : context_(context), limit_(limit), repository_(repository) {}

  Result<void> run(const store::ObjectId& head) {
    const auto newest = VXS_TRY(reader::read_commit_head(repository_, head));
    const auto existing =
        VXS_TRY(reader::list_named_guests({repository_, newest.tree}, newest.seq));
    for (const reader::NamedGuest& guest : existing) add(guest.name, guest.domid);
    Result<void> status;
    const auto visit_part = [&](const store::IndexPart& part, std::size_t first,
                                const reader::CommitIdLookup& id_of) {
      status = add_indexed(part, first, id_of);
      return status && !is_done();
    };
    VXS_TRY(reader::walk_index_parts(repository_, head, visit_part));
    if (!status || is_done()) return status;
    const auto unindexed = VXS_TRY(reader::list_guests_in_snapshots(repository_, head));
    for (const reader::NamedGuest& guest : unindexed) add(guest.name, guest.domid);
    if (seen_.empty()) return no_results(repository_, {}, "no named VMs in the history");
    return note_missing(context_, repository_, {});
  }

 private:
  [[nodiscard]] bool is_done() const {
    return !context_.out.is_open() || (limit_ != 0 && seen_.size() >= limit_);
  }

  /// Takes each name from the index if the commit set only that name and the index has all of it.
  /// Otherwise reads the commit's tree.
  Result<void> add_indexed(const store::IndexPart& part, std::size_t first,
                           const reader::CommitIdLookup& id_of) {
    const auto found = part.find([](const store::CommitKey& key) {
      return key.kind == store::CommitKey::Kind::kVmName || is_guest_name_key(key);
    });
    for (auto it = found.matches.begin(); it != found.matches.end() && !is_done();) {
      const std::uint32_t commit = it->commit;
      std::set<std::string_view> names, paths;
      for (; it != found.matches.end() && it->commit == commit; ++it) {
        const store::CommitKey key = found.key(*it);
        (key.is_node() ? paths : names).insert(key.text);
      }
      if (commit < first) continue;
      if (paths.size() == 1 && names.size() == 1 && !names.begin()->ends_with(store::kEllipsis)) {
        const std::string_view name = *names.begin();
        add(name.starts_with('"') ? protocol::unescape(name.substr(1, name.size() - 2)).value_or("")
                                  : std::string(name),
            domid_of(*paths.begin()));
        continue;
      }
      for (const std::string_view path : paths) {
        const auto tree = VXS_TRY(tree_at(repository_, id_of(commit)));
        VXS_TRY(add_node(tree, path));
      }
    }
    return {};
  }

  Result<void> add_node(const reader::TreeView& tree, std::string_view path) {
    const auto node = VXS_TRY(tree.find(path));
    if (!node) return {};
    const auto name = VXS_TRY(tree.value(*node));
    add(name, domid_of(path));
    return {};
  }

  void add(const std::string& name, DomId domid) {
    // A name that vxs does not display, such as "dom3", does not identify a VM either.
    if (store::format_vm_name(name).empty() || is_done() || !seen_.insert(name).second) return;
    if (context_.json()) {
      Json json;
      add_bytes(json, "vm", name);
      json["vm_label"] = reader::vm_label(store::format_vm_name(name), domid);
      context_.out.write(json_line("vm_name", std::move(json)));
    } else {
      context_.out.write(escape_line_breaks(name) + '\n');
    }
  }

  Context& context_;
  std::uint64_t limit_;
  const reader::Repository& repository_;
  std::set<std::string> seen_;
};

}  // namespace

Result<void> print_vm_names(Context& context, const reader::Repository& repository,
                            const store::ObjectId& newest, std::uint64_t limit) {
  return NameLister(context, limit, repository).run(newest);
}

}  // namespace vxs::tools
