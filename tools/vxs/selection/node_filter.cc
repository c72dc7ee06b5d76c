#include "tools/vxs/selection/node_filter.hh"

#include <algorithm>
#include <utility>

#include "protocol/path.hh"
#include "protocol/path_glob.hh"
#include "store/base/numbers.hh"
#include "store/history/format/refusal.hh"
#include "store/history/reader/refusals.hh"
#include "store/xen/device.hh"
#include "store/xen/place.hh"
#include "tools/vxs/context/since.hh"

namespace vxs::tools {
namespace {

bool has_wildcard(std::string_view pattern) { return pattern.find('*') != std::string_view::npos; }

bool pattern_selects(std::string_view pattern, std::string_view path) {
  return has_wildcard(pattern) ? protocol::path_glob_matches(pattern, path)
                               : protocol::is_within(path, pattern);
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
  if (operands.vm.empty() && operands.paths.empty()) return filter;
  const auto head = VXS_TRY(repository.main_head());
  if (!operands.vm.empty()) {
    filter.vm_ = VXS_TRY(find_vm(repository, operands.vm));
    filter.vm_nodes_ = VXS_TRY(reader::VmNodes::find(repository, head, filter.vm_));
    filter.device_ = operands.device;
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

bool NodeFilter::selects_domain(std::optional<DomId> domid) const noexcept {
  return paths_.empty() && device_.empty() && (!vm_nodes_ || domid == vm_.domid);
}

bool NodeFilter::is_in_vm(std::string_view path, Seq seq) const {
  return !vm_nodes_ || vm_nodes_->contains(path, seq);
}

bool NodeFilter::is_in_device(std::string_view path) const {
  if (device_.empty()) return true;
  const xen::Place node = xen::parse(path);
  return node.side != xen::Side::kNone && node.domid == vm_.domid &&
         xen::match_device(device_, vm_.domid, node.device_class, node.device) !=
             xen::DeviceMatch::kNone;
}

bool NodeFilter::contains(std::string_view path, Seq seq) const {
  const auto selects = [&](const ResolvedPath& pattern) {
    return pattern.vm.from_seq <= seq && seq <= pattern.vm.to_seq &&
           pattern_selects(pattern.path, path);
  };
  return (paths_.empty() || std::ranges::any_of(paths_, selects)) && is_in_vm(path, seq) &&
         is_in_device(path);
}

bool NodeFilter::may_contain_below(std::string_view path) const {
  const auto selects_below = [&](const ResolvedPath& pattern) {
    if (has_wildcard(pattern.path)) return protocol::path_glob_matches_subtree(pattern.path, path);
    return path == "/" || protocol::is_within(pattern.path, path) ||
           protocol::is_within(path, pattern.path);
  };
  if (!paths_.empty() && std::ranges::none_of(paths_, selects_below)) return false;
  if (!xen::parse(path).device.empty() && !is_in_device(path)) return false;
  return !vm_nodes_ || vm_nodes_->ever_contains(path) || vm_nodes_->may_be_shared_ancestor(path);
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
  return (paths_.empty() || std::ranges::any_of(paths_, selects)) &&
         (!vm_nodes_ || vm_nodes_->ever_contains(key.text)) && is_in_device(key.text);
}

void NodeFilter::restrict_to_lifetime(reader::LogFilter& filter) const {
  // The lifetime includes the clean-up that follows the removal of the domain path.
  if (vm_nodes_) restrict_range(filter, vm_.from_seq, vm_nodes_->last_seq());
  if (paths_.size() == 1) restrict_range(filter, paths_[0].vm.from_seq, paths_[0].vm.to_seq);
}

}  // namespace vxs::tools
