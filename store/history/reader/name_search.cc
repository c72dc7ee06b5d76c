#include "store/history/reader/name_search.hh"

#include "protocol/path.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::store::reader {
namespace {

/// The names of fewer domains can be read in a few milliseconds.
constexpr std::size_t kMinDomainsForSearch = 256;
// Approximate costs, relative to reading one name or one commit.
constexpr std::size_t kIndexedCommitsPerRead = 256;
constexpr std::size_t kReadsPerDiff = 16;

/// Returns true if searching the history up to `as_of` costs less than `max_reads`.
bool is_cheap_to_search(const Repository& repository, const ObjectId& as_of,
                        std::size_t max_reads) {
  std::size_t reads = 0;
  const auto add = [&](const IndexPart& part, std::size_t, const CommitIdLookup&) {
    const bool has_file = !repository.index_file(part.id(0)).empty();
    reads += has_file ? part.size() / kIndexedCommitsPerRead : part.size();
    return reads < max_reads;
  };
  return (repository.trusts_index() || repository.uses_cache()) &&
         walk_index_parts(repository, as_of, add) && reads < max_reads;
}

/// Selects the commits that may have given `name` to a domain.
ChainQuery naming_query(std::string_view name) {
  using enum CommitKey::Kind;
  const auto is_sufficient = [name](const CommitKey& key) {
    return (key.kind == kVmName && key.text == name) || key.kind == kAggregate ||
           (key.kind == kSubtree && key.text == "/");
  };
  // A change that a long message does not list has the value "…", and a key from a comparison of
  // the trees. That comparison reports a new node as kSubtree.
  const auto may_have_value = [=](const CommitKey& key) {
    return is_sufficient(key) || (key.kind == kValue && key.text == kEllipsis);
  };
  const auto may_have_path = [=](const CommitKey& key) {
    return is_sufficient(key) || key.text.ends_with("/name") ||
           (key.kind == kSubtree && (protocol::is_within(xen::kDomainsPath, key.text) ||
                                     protocol::parent_path(key.text) == xen::kDomainsPath));
  };
  const auto prune = [](const CommitKey& key) -> std::optional<std::size_t> {
    if (key.kind == kSubtree || key.kind == kNodeWritten)
      return prune_outside(key, xen::kDomainsPath);
    if (key.kind == kVmName || key.kind == kAggregate || key.text.starts_with(kEllipsis.front()))
      return std::nullopt;
    return key.kind == kValue ? 1 : 0;
  };
  return {.key_filters = {may_have_value, may_have_path}, .prune = prune};
}

/// Adds the domids whose domain paths differ between `commit` and its parent.
Result<void> add_changed_domids(const Repository& repository, const CommitHead& commit,
                                std::set<DomId>& domids) {
  ObjectId before;
  if (!commit.is_boundary && !commit.first_parent.is_null()) {
    const auto parent = VXS_TRY(read_commit_head(repository, commit.first_parent));
    before = parent.tree;
  }
  const auto add_without_reading = [&](std::string_view path) {
    if (const auto domid = xen::parse(path).domid) domids.insert(*domid);
    return false;
  };
  return diff_trees(
      {repository, before}, {repository, commit.tree}, xen::kDomainsPath,
      [](const NodeChange&) { return true; }, add_without_reading);
}

}  // namespace

std::optional<std::set<DomId>> find_name_candidates(const Repository& repository,
                                                    const ObjectId& as_of, std::string_view name,
                                                    std::size_t domain_count) {
  if (domain_count < kMinDomainsForSearch || !is_cheap_to_search(repository, as_of, domain_count))
    return std::nullopt;
  std::set<DomId> domids;
  std::size_t reads = 0;
  bool is_complete = true;
  const auto add = [&](const CommitHead& commit, const std::string&) {
    reads += kReadsPerDiff;  // A guest can make any number of matching commits.
    is_complete = reads < domain_count && add_changed_domids(repository, commit, domids);
    return is_complete;
  };
  if (!walk_chain(repository, as_of, naming_query(name), add) || !is_complete) return std::nullopt;
  return domids;
}

}  // namespace vxs::store::reader
