#include "tools/vxs/selection/node_filter.hh"

#include <algorithm>
#include <utility>

#include "protocol/path.hh"
#include "protocol/path_glob.hh"
#include "store/base/numbers.hh"
#include "store/history/format/refusal.hh"
#include "store/history/reader/refusals.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "tools/vxs/commits/watch_matcher.hh"
#include "tools/vxs/context/since.hh"

namespace vxs::tools {
namespace {

bool has_wildcard(std::string_view pattern) { return pattern.find('*') != std::string_view::npos; }

bool pattern_selects(std::string_view pattern, std::string_view path) {
  return has_wildcard(pattern) ? protocol::path_glob_matches(pattern, path)
                               : protocol::is_within(path, pattern);
}

/// Whether `pattern` may select `path` or one of its descendants.
bool pattern_reaches(std::string_view pattern, std::string_view path) {
  if (has_wildcard(pattern)) return protocol::path_glob_matches_subtree(pattern, path);
  return path == "/" || protocol::is_within(pattern, path) || protocol::is_within(path, pattern);
}

/// Whether `watch` is on an ancestor of the nodes that `pattern` selects, and is deep enough.
bool watch_is_above(const store::WatchEvent& watch, std::string_view pattern) {
  if (!has_wildcard(pattern)) return watch_covers(watch, pattern);
  const auto level = [](std::string_view path) {
    return path == "/" ? 0 : std::ranges::count(path, '/');
  };
  // Any watch at all could be above the matches of "**".
  const std::size_t any_depth = pattern.find("/**");
  if (any_depth != std::string_view::npos)
    pattern = pattern.substr(0, std::max<std::size_t>(any_depth, 1));
  const auto distance = level(pattern) - level(watch.path);
  return distance >= 0 && std::cmp_less_equal(distance, watch.depth.value_or(UINT32_MAX)) &&
         !protocol::is_special(watch.path) && pattern_reaches(pattern, watch.path);
}

/// Returns the deepest path that has all matches of `patterns` at or below it.
std::string root_of_patterns(const std::vector<ResolvedPath>& patterns) {
  std::string_view root = patterns.front().path;
  const auto is_below_root = [&](const ResolvedPath& pattern) {
    return root == "/" || protocol::is_within(pattern.path, root);
  };
  while (canonical_path(root).value_or("/") != root ||
         !std::ranges::all_of(patterns, is_below_root))
    root = protocol::is_special(root) ? "/" : protocol::parent_path(root);
  return std::string(root);
}

/// Resolves a glob pattern, which may be relative to a VM's domain path: "web1:device/*/0/state".
Result<ResolvedPath> resolve_glob(const reader::Repository& repository, const store::ObjectId& head,
                                  const std::string& text) {
  const std::size_t colon = text.rfind(':');
  ResolvedPath resolved;
  resolved.path = text;
  if (colon != std::string::npos) {
    auto domain_path = resolve_path(repository, head, text.substr(0, colon + 1));
    if (!domain_path) return domain_path;
    resolved = *std::move(domain_path);
    resolved.path += '/' + text.substr(colon + 1);
  }
  if (protocol::is_path_glob(resolved.path)) return resolved;
  return invalid("invalid pattern '" + text +
                 "': expected /PATH or VM:PATH, where * matches within one path "
                 "component and ** matches any number of components");
}

/// Like resolve_path(), but also accepts an invalid path for which a request was refused.
Result<ResolvedPath> resolve_any_path(const reader::Repository& repository,
                                      const store::ObjectId& head, const std::string& text) {
  auto valid = resolve_path(repository, head, text);
  if (valid) return valid;
  ResolvedPath rejected{.path = text};
  if (const std::size_t colon = text.find(':');
      !text.starts_with('/') && colon != std::string::npos) {
    const auto domain_path = resolve_path(repository, head, text.substr(0, colon + 1));
    if (!domain_path) return valid;
    rejected = *domain_path;
    rejected.path += '/' + text.substr(colon + 1);
  }
  rejected.path = store::refused_path(rejected.path, 0);
  if (!rejected.path.starts_with('/')) return valid;
  const bool is_recorded = VXS_TRY(reader::has_refusal_within(repository, rejected.path));
  if (!is_recorded) return valid;
  return rejected;
}

}  // namespace

Result<NodeFilter> NodeFilter::resolve(const reader::Repository& repository,
                                       const Operands& operands) {
  NodeFilter filter;
  if (operands.vms.empty() && operands.paths.empty()) return filter;
  const auto head = VXS_TRY(repository.main_head());
  for (const auto& [name, device] : operands.vms) {
    const auto instance = VXS_TRY(find_vm(repository, name));
    auto nodes = VXS_TRY(reader::VmNodes::find(repository, head, instance));
    std::string pattern = xen::domain_path(instance.domid) + '/' + device;
    if (has_wildcard(pattern)) VXS_TRY(resolve_glob(repository, head, pattern));
    filter.vms_.push_back({instance, std::move(nodes), device, std::move(pattern)});
  }
  for (const std::string& text : operands.paths) {
    auto resolved = VXS_TRY(has_wildcard(text) ? resolve_glob(repository, head, text)
                                               : resolve_any_path(repository, head, text));
    filter.paths_.push_back(std::move(resolved));
  }
  if (std::ranges::count(filter.paths_, std::string_view("/"), &ResolvedPath::path) != 0)
    filter.paths_.clear();
  if (!filter.paths_.empty()) filter.root_ = root_of_patterns(filter.paths_);
  return filter;
}

bool NodeFilter::selects_domain(std::optional<DomId> domid, std::optional<Seq> seq) const {
  return paths_.empty() && any_vm([&](const Vm& vm) {
           return vm.device.empty() && domid == vm.instance.domid && (!seq || vm.exists_at(*seq));
         });
}

bool NodeFilter::is_in_vm(std::string_view path, Seq seq) const {
  return any_vm([&](const Vm& vm) { return vm.exists_at(seq) && vm.nodes.contains(path, seq); });
}

bool NodeFilter::Vm::is_in_device(std::string_view path) const {
  if (device.empty() || pattern_selects(pattern, path)) return true;
  const xen::Place node = xen::parse(path);
  return node.side != xen::Side::kNone && node.domid.value_or(instance.domid) == instance.domid &&
         xen::match_device(device, instance.domid, node.device_class, node.device) !=
             xen::DeviceMatch::kNone;
}

bool NodeFilter::contains(std::string_view path, Seq seq) const {
  const auto selects = [&](const ResolvedPath& pattern) {
    return pattern.vm.from_seq <= seq && seq <= pattern.vm.to_seq &&
           pattern_selects(pattern.path, path);
  };
  return (paths_.empty() || std::ranges::any_of(paths_, selects)) && any_vm([&](const Vm& vm) {
           return vm.exists_at(seq) && vm.nodes.contains(path, seq) && vm.is_in_device(path);
         });
}

bool NodeFilter::selects_watch(const store::WatchEvent& watch, Seq seq) const {
  if (contains(watch.path, seq) || selects_domain(watch.client.domid, seq)) return true;
  if (paths_.empty()) {
    // Otherwise, the name of a device would count as a child of the domain path.
    return any_vm([&](const Vm& vm) {
      return vm.device.find('/') != std::string::npos && vm.exists_at(seq) &&
             watch_is_above(watch, vm.pattern);
    });
  }
  return may_contain_below(watch.path) &&
         std::ranges::any_of(paths_, [&](const ResolvedPath& pattern) {
           return pattern.vm.from_seq <= seq && seq <= pattern.vm.to_seq &&
                  watch_is_above(watch, pattern.path);
         });
}

bool NodeFilter::may_contain_below(std::string_view path) const {
  const auto selects_below = [&](const ResolvedPath& pattern) {
    return pattern_reaches(pattern.path, path);
  };
  if (!paths_.empty() && std::ranges::none_of(paths_, selects_below)) return false;
  return any_vm([&](const Vm& vm) {
    if (!vm.is_in_device(path) && !xen::parse(path).device.empty() &&
        !pattern_reaches(vm.pattern, path))
      return false;
    return vm.nodes.ever_contains(path) || vm.nodes.may_be_shared_ancestor(path);
  });
}

bool NodeFilter::may_match(const store::CommitKey& key) const {
  using enum store::CommitKey::Kind;
  if (key.kind == kDomainEvent || key.kind == kDomain)
    return selects_domain(parse_integer<DomId>(key.text));
  if (key.kind == kSubtree) return may_contain_below(key.text);
  if (!key.is_node() && key.kind != kRefusedPath) return false;
  const auto selects = [&](const ResolvedPath& pattern) {
    return pattern_selects(pattern.path, key.text);
  };
  return (paths_.empty() || std::ranges::any_of(paths_, selects)) && any_vm([&](const Vm& vm) {
           return vm.nodes.ever_contains(key.text) && vm.is_in_device(key.text);
         });
}

void NodeFilter::restrict_to_lifetime(reader::LogFilter& filter) const {
  // The lifetime includes the clean-up that follows the removal of the domain path.
  Seq first = ~Seq{0}, last = 0;
  for (const Vm& vm : vms_) {
    first = std::min(first, vm.instance.from_seq);
    last = std::max(last, vm.nodes.last_seq());
  }
  if (!vms_.empty()) restrict_range(filter, first, last);
  if (paths_.size() == 1) restrict_range(filter, paths_[0].vm.from_seq, paths_[0].vm.to_seq);
}

}  // namespace vxs::tools
