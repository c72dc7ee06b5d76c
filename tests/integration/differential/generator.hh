// Generates reproducible random steps. Malformed requests that crash C xenstored 4.17 are excluded.
#pragma once

#include <cstdint>
#include <deque>
#include <random>
#include <string>
#include <vector>

#include "tests/integration/differential/step.hh"
#include "tests/integration/differential/step_filter.hh"

namespace vxs::differential {

// Selects the clients and operations of a run.
// - kSockets: socket clients only.
// - kGuests: also guests on a fake machine, which a toolstack creates, introduces, shuts down and
//   destroys.
// - kSmallQuotas: like kGuests, for daemons with small quotas.
//
// 4.17 poisons a transaction in which a request fails (E11). Guest transactions are therefore
// read-only with kSmallQuotas, and in the region whose nodes grow large.
enum class Workload { kSockets, kGuests, kSmallQuotas };

class Generator {
 public:
  explicit Generator(uint64_t seed, Workload workload = Workload::kSockets)
      : random_(seed), workload_(workload) {}

  // Returns the initial steps of a run, which create the regions and grant any guests access.
  [[nodiscard]] std::vector<Step> setup_steps() const;

  // Returns a random step that `filter` admits.
  Step next(const StepFilter& filter);

 private:
  Step candidate_step(const StepFilter& filter);
  Step request(const StepFilter& filter);
  Step machine_step(const StepFilter& filter);
  // Returns the requests that a toolstack sends after creating a domain.
  std::vector<Step> domain_setup_steps(uint32_t domid);
  [[nodiscard]] bool may_poison_transaction(const Step& step) const;
  unsigned client(const StepFilter& filter);
  Step transaction_step(const StepFilter& filter);
  std::string payload_for(uint32_t type, const std::string& path);
  std::string mangle_payload(std::string payload);
  std::string path(const std::string& region, unsigned client);
  std::string edge_case_path();
  std::string long_path();
  std::string value();
  std::string permissions();
  std::string token(const std::string& path);
  std::string domid();
  std::string introduce_payload();
  std::string control_payload();

  // random_below() returns a number in [0, bound). one_in() returns true with probability 1/n.
  unsigned random_below(unsigned bound);
  bool one_in(unsigned n) { return random_below(n) == 0; }
  template <typename List>
  auto pick(const List& list) {
    return *(std::begin(list) + random_below(static_cast<unsigned>(std::size(list))));
  }

  std::mt19937_64 random_;
  Workload workload_;
  std::deque<Step> pending_steps_;  // Queued follow-ups to an earlier step.
  unsigned phase_steps_left_ = 0;
  unsigned max_open_transactions_ = 0;       // Limit on open transactions in the current phase.
  std::vector<std::string> recent_watches_;  // Payloads ("path\0token\0") of recent WATCH requests.
};

}  // namespace vxs::differential
