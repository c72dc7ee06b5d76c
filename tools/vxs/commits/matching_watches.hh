// Formats recorded watches as text and as JSON for `show` and `watches`.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>

#include <nlohmann/json_fwd.hpp>

#include "store/base/result.hh"
#include "store/history/format/watch_log.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Describes the events of the watch log.
class WatchFormatter {
 public:
  /// VMs are named as in `commit` if they exist there. The references must outlive this object.
  WatchFormatter(const reader::HistoryCommit& commit, reader::VmLabels& labels)
      : commit_(commit), labels_(labels) {}

  /// Returns "xl[812]", "web1 (dom7)" or "dom0 kernel". The result may contain arbitrary bytes.
  [[nodiscard]] std::string client(const store::WatchEvent& event);
  /// Returns the watched path, and its depth if it has one.
  [[nodiscard]] static std::string path(const store::WatchEvent& watch);
  /// Returns a sentence if the event means that watches are missing, and "" otherwise.
  [[nodiscard]] std::string omission(const store::WatchEvent& event);
  /// Returns the fields that describe a watch and its client.
  [[nodiscard]] nlohmann::ordered_json json(const store::WatchEvent& watch);

 private:
  [[nodiscard]] std::string find_vm_label(const store::WatchEvent& event);

  const reader::HistoryCommit& commit_;
  reader::VmLabels& labels_;
  std::map<std::tuple<DomId, Incarnation, std::int64_t>, std::string> vm_labels_;
};

/// Writes an empty line and a section with the watches that matched `commit`, which is on `main` or
/// is one record of such a commit. Writes nothing for a commit that cannot fire watches, such as a
/// failed attempt. Errors: kIo, kDamaged.
[[nodiscard]] Result<void> write_matching_watches(Output& out, const reader::Repository& repository,
                                                  const reader::HistoryCommit& commit,
                                                  reader::VmLabels& labels);
/// Returns the same as a "matching_watches" object, or null.
[[nodiscard]] Result<nlohmann::ordered_json> matching_watches_json(
    const reader::Repository& repository, const reader::HistoryCommit& commit,
    reader::VmLabels& labels);

}  // namespace vxs::tools
