// Reconstructs a domain instance from the history, as input for the rules in rules/.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/index/commit_keys.hh"
#include "store/history/reader/repository.hh"
#include "store/history/reader/tree_view.hh"
#include "tools/vxs/context/location.hh"
#include "tools/vxs/diagnosis/baseline_latency.hh"
#include "tools/vxs/diagnosis/rules/instance_history.hh"

namespace vxs::tools {

/// Reads the last instance of `domid` that was created at or before the sequence number `seq`. An
/// instance starts when its domain path is created, and includes all changes to its nodes until the
/// next instance starts or until `head`. `now_us` is the time up to which `head` is known to be
/// current.
///
/// Reads every commit that affects the instance. If `baseline` is not null, a few hundred other
/// commits are read to fill it in. Errors: kNotFound (no such domain at that point), kIo, kDamaged.
[[nodiscard]] Result<diagnosis::InstanceHistory> read_instance(
    const store::reader::Repository& repository, const store::ObjectId& head, DomId domid, Seq seq,
    std::int64_t now_us, BaselineLatency* baseline);

/// Resolves a VM argument with find_vm() and reads that instance. If `baseline` is not null, it
/// receives the typical device latencies of the other VMs. Returns the errors of find_vm() and
/// read_instance().
[[nodiscard]] Result<diagnosis::InstanceHistory> load_instance(
    const CommonOptions& common, const store::reader::Repository& repository, const std::string& vm,
    std::optional<BaselineLatency>* baseline = nullptr);

/// Returns the domid for which commits with this index key may be relevant to read_instance(), or
/// nullopt if there is none.
[[nodiscard]] std::optional<DomId> relevant_domid(const store::CommitKey& key);

/// Whether a node belongs to the VM: it is under the VM's domain path, its toolstack directory or
/// one of its backends, or it is a driver's error report about one of these backends.
[[nodiscard]] bool belongs_to_vm(std::string_view path, DomId domid);

/// Returns the nodes under the VM's domain path, toolstack directory and dom0 backends. Errors:
/// kIo, kDamaged.
[[nodiscard]] Result<std::vector<diagnosis::NodeChange>> collect_vm_nodes(
    const store::reader::TreeView& tree, DomId domid);

}  // namespace vxs::tools
