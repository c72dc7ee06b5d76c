// Divides a VM's life cycle into operations, and each operation into the periods in which one
// component had to act. These are the rows of a waterfall chart.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tools/vxs/diagnosis/model/device_rules.hh"
#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"
#include "tools/vxs/diagnosis/model/vm_rules.hh"

namespace vxs::diagnosis {

/// Times are in microseconds.
struct Span {
  enum class State : std::uint8_t {
    kDone,
    kFailed,
    kWaiting,
    kAbandoned,  ///< The operation ended for another reason before the component acted.
  };
  Component component = Component::kToolstack;
  std::string device, device_class;  ///< Empty if the span concerns the whole VM.
  std::string_view action;           ///< A literal such as "claim the device".
  std::int64_t start_us = 0, duration_us = 0;
  Seq seq = 0;  ///< The change that ended the span or, if none did, the one that started it.
  State state = State::kDone;
  // For kFailed, the message of the finding, and the change at which that was made.
  std::string failure{};
  Seq failure_seq = 0;
};

struct Operation {
  enum class Kind : std::uint8_t { kStart, kStop, kAttach, kDetach, kReconnect, kSuspend };
  Kind kind = Kind::kStart;
  std::string device{};  ///< Empty for kStart, kStop and kSuspend.
  Verdict verdict = Verdict::kHealthy;
  std::vector<Span> spans{};  ///< In order of their start. Never empty.

  [[nodiscard]] std::int64_t start_us() const { return spans.front().start_us; }
  [[nodiscard]] std::int64_t end_us() const;
};

[[nodiscard]] std::string_view name_of(Span::State state) noexcept;
[[nodiscard]] std::string_view name_of(Operation::Kind kind) noexcept;

/// Returns the operations whose times are recorded, oldest first. `devices` has the assessment of
/// each element of `vm.devices`.
[[nodiscard]] std::vector<Operation> find_operations(const Lifecycle& vm,
                                                     const VmAssessment& assessment,
                                                     std::span<const DeviceAssessment> devices);

}  // namespace vxs::diagnosis
