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
#include "tools/vxs/conversion/running_daemon.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

constexpr const char* kNoExistingNames = "no named VMs exist";

/// Whether `key` records a change to the name node of a guest.
bool is_guest_name_key(const store::CommitKey& key) {
  return key.is_node() && xen::is_domain_name_path(key.text) && xen::parse(key.text).domid != 0;
}

DomId domid_of(std::string_view path) { return xen::parse(path).domid.value_or(0); }

/// Prints each name once, up to a limit.
class NamePrinter {
 public:
  NamePrinter(Context& context, std::uint64_t limit) : context_(context), limit_(limit) {}

  [[nodiscard]] bool is_empty() const { return seen_.empty(); }
  [[nodiscard]] bool is_done() const {
    return !context_.out.is_open() || (limit_ != 0 && seen_.size() >= limit_);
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

 private:
  Context& context_;
  std::uint64_t limit_;
  std::set<std::string> seen_;
};

class NameLister {
 public:
  NameLister(Context& context, std::uint64_t limit, const reader::Repository& repository)
      : context_(context), printer_(context, limit), repository_(repository) {}

  Result<void> run(const store::ObjectId& head, bool only_existing) {
    const auto newest = VXS_TRY(reader::read_commit_head(repository_, head));
    const auto existing =
        VXS_TRY(reader::list_named_guests({repository_, newest.tree}, newest.seq));
    for (const reader::NamedGuest& guest : existing) printer_.add(guest.name, guest.domid);
    if (only_existing) {
      if (printer_.is_empty()) return no_results(repository_, {}, kNoExistingNames);
      return note_missing(context_, repository_, {});
    }
    Result<void> status;
    const auto visit_part = [&](const store::IndexPart& part, std::size_t first,
                                const reader::CommitIdLookup& id_of) {
      status = add_indexed(part, first, id_of);
      return status && !printer_.is_done();
    };
    VXS_TRY(reader::walk_index_parts(repository_, head, visit_part));
    if (!status || printer_.is_done()) return status;
    const auto unindexed = VXS_TRY(reader::list_guests_in_snapshots(repository_, head));
    for (const reader::NamedGuest& guest : unindexed) printer_.add(guest.name, guest.domid);
    if (printer_.is_empty()) return no_results(repository_, {}, "no named VMs in the history");
    return note_missing(context_, repository_, {});
  }

 private:
  /// Takes each name from the index if the commit set only that name and the index has all of it.
  /// Otherwise reads the commit's tree.
  Result<void> add_indexed(const store::IndexPart& part, std::size_t first,
                           const reader::CommitIdLookup& id_of) {
    const auto found = part.find([](const store::CommitKey& key) {
      return key.kind == store::CommitKey::Kind::kVmName || is_guest_name_key(key);
    });
    for (auto it = found.matches.begin(); it != found.matches.end() && !printer_.is_done();) {
      const std::uint32_t commit = it->commit;
      std::set<std::string_view> names, paths;
      for (; it != found.matches.end() && it->commit == commit; ++it) {
        const store::CommitKey key = found.key(*it);
        (key.is_node() ? paths : names).insert(key.text);
      }
      if (commit < first) continue;
      if (paths.size() == 1 && names.size() == 1 && !names.begin()->ends_with(store::kEllipsis)) {
        const std::string_view name = *names.begin();
        printer_.add(name.starts_with('"')
                         ? protocol::unescape(name.substr(1, name.size() - 2)).value_or("")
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
    printer_.add(name, domid_of(path));
    return {};
  }

  Context& context_;
  NamePrinter printer_;
  const reader::Repository& repository_;
};

}  // namespace

Result<void> print_vm_names(Context& context, const reader::Repository& repository,
                            const store::ObjectId& newest, std::uint64_t limit,
                            bool only_existing) {
  return NameLister(context, limit, repository).run(newest, only_existing);
}

Result<void> print_present_vm_names(Context& context, std::uint64_t limit) {
  const Location location = VXS_TRY(context.source.configured_location(StateDirAccess::kAvoid));
  const auto guests = VXS_TRY(list_present_guests(location.socket));
  NamePrinter printer(context, limit);
  for (const auto& [domid, name] : guests) printer.add(name, domid);
  if (printer.is_empty()) return not_found(kNoExistingNames);
  return {};
}

}  // namespace vxs::tools
