// Computes how long each step of a device's connection normally takes on this host, as the median
// over other VMs. `vxs why` uses it to flag slow steps.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/history/format/commit_message.hh"

namespace vxs::tools {

class BaselineLatency {
 public:
  /// Ignores the devices of `excluded_domid`, the VM that is being diagnosed.
  explicit BaselineLatency(DomId excluded_domid) : excluded_domid_(excluded_domid) {}

  /// Records the device steps in the raw text of a commit. Commits must be passed from newest to
  /// oldest.
  void record_commit(std::string_view commit, std::int64_t time_us);
  /// Returns the median time in microseconds from the preceding step to the step `description`,
  /// which has the format used in diagnosis::Step. Returns nullopt if there are samples from fewer
  /// than three VMs.
  [[nodiscard]] std::optional<std::int64_t> median_us(std::string_view device_class,
                                                      std::string_view description) const;

 private:
  void record_request(const store::RequestTrailer& request, std::int64_t time_us);

  struct NextStep {
    std::int64_t time_us = 0;
    std::string step;  ///< such as "vif frontend Connected"
  };
  DomId excluded_domid_;
  /// The step that follows the current commit, for each device. The key is "<domid> <class> <id>".
  std::map<std::string, NextStep, std::less<>> next_steps_;
  /// Durations by step and domid. Each VM contributes one sample per step, so that a VM that keeps
  /// reconnecting a device does not skew the median.
  std::map<std::string, std::map<DomId, std::int64_t>, std::less<>> samples_;
};

}  // namespace vxs::tools
