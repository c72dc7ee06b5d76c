// Locates domain instances in the history. The search relies on the index (see
// store/history/reader/commit_chain.hh), so listing VMs does not require reading their commits.
#pragma once

#include <functional>
#include <string>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"

namespace vxs::tools {

/// Identifies a domain instance for read_instance().
struct InstanceLocation {
  DomId domid = 0;
  Seq seq = 0;  ///< A sequence number at which the instance had already been created.
  store::ObjectId last_commit;  ///< No later commit is relevant to read_instance().
};

struct InstanceQuery {
  store::reader::LogFilter range{};  ///< Only `after_seq` and `since_us` are used.
  std::string vm{};                  ///< A name, a domid or both ("web1/7"); empty matches all VMs.
  bool orphans_only = false;         ///< Only instances that may have left orphaned nodes.
};

/// Calls `visit`, newest first and until it returns false, for each instance that exists in
/// `newest` or existed during the query's range. The results are candidates: they may include
/// duplicates and instances that do not match the query. Errors: kIo, kDamaged.
[[nodiscard]] Result<void> find_instances(
    const store::reader::Repository& repository, const store::reader::CommitHead& newest,
    const InstanceQuery& query, const std::function<bool(const InstanceLocation&)>& visit);

}  // namespace vxs::tools
