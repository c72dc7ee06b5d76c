// Measures how long the oldest record that is missing from the history has been waiting.
#pragma once

#include <chrono>
#include <cstddef>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::daemon::history {

/// Relies only on the two sequence numbers, so the result grows even if the history process is
/// silent. It is as precise as the interval between samples.
class LagMeter {
 public:
  using Clock = std::chrono::steady_clock;

  void sample(Seq history_seq, Seq journal_seq, Clock::time_point now) {
    std::erase_if(samples_, [=](const Sample& sample) { return sample.seq <= history_seq; });
    if (journal_seq <= history_seq) return;
    if (samples_.size() == kMaxSamples ||
        (!samples_.empty() && now - samples_.back().time < kInterval)) {
      samples_.back().seq = journal_seq;
    } else {
      samples_.push_back({journal_seq, now});
    }
  }

  [[nodiscard]] Clock::duration lag(Seq history_seq, Clock::time_point now) const {
    for (const Sample& sample : samples_) {
      if (sample.seq > history_seq) return now - sample.time;
    }
    return {};
  }

 private:
  static constexpr std::size_t kMaxSamples = 256;
  static constexpr std::chrono::seconds kInterval{5};
  /// The records after the previous sample, up to `seq`, were first seen at `time`.
  struct Sample {
    Seq seq = 0;
    Clock::time_point time;
  };
  std::vector<Sample> samples_;
};

}  // namespace vxs::daemon::history
