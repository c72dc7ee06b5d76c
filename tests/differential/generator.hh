// Generates reproducible random steps. Malformed requests that crash C xenstored 4.17 are excluded.
#pragma once

#include <cstdint>
#include <deque>
#include <random>
#include <string>
#include <vector>

#include "tests/differential/discipline.hh"
#include "tests/differential/step.hh"

namespace vxs::differential {

// Selects the clients and operations of a run.
// - kSockets: socket clients only.
// - kGuests: also guests on a fake machine, which a toolstack creates, introduces, shuts down and
//   destroys.
// - kSmallQuotas: like kGuests, for daemons with small quotas.
//
// 4.17 poisons a transaction in which a request fails (E11). Guest transactions are therefore
// read-only with kSmallQuotas, and in the region whose nodes grow large.
enum class Mix { kSockets, kGuests, kLimited };

class Generator {
 public:
  explicit Generator(uint64_t seed, Mix mix = Mix::kSockets) : random_(seed), mix_(mix) {}

  // Returns the initial steps of a run, which create the regions and grant any guests access.
  [[nodiscard]] std::vector<Step> opening() const;

  // Returns a random step that `filter` admits.
  Step next(const Discipline& discipline);

 private:
  Step draft(const Discipline& discipline);
  Step request(const Discipline& discipline);
  Step machine_step(const Discipline& discipline);
  // Returns the requests that a toolstack sends after creating a domain.
  std::vector<Step> building(uint32_t domid);
  [[nodiscard]] bool spoils(const Step& step) const;
  unsigned client(const Discipline& discipline);
  Step transaction_step(const Discipline& discipline);
  std::string payload_for(uint32_t type, const std::string& path);
  std::string mangled(std::string payload);
  std::string path(const std::string& region, unsigned client);
  std::string odd_path();
  std::string long_path();
  std::string value();
  std::string permissions();
  std::string token(const std::string& path);
  std::string domid();
  std::string introduction();
  std::string control();

  // random_below() returns a number in [0, bound). one_in() returns true with probability 1/n.
  unsigned below(unsigned bound);
  bool once_in(unsigned n) { return below(n) == 0; }
  template <typename List>
  auto pick(const List& list) {
    return *(std::begin(list) + below(static_cast<unsigned>(std::size(list))));
  }

  std::mt19937_64 random_;
  Mix mix_;
  std::deque<Step> plan_;  // Queued follow-ups to an earlier step.
  unsigned phase_left_ = 0;
  unsigned max_open_ = 0;             // Limit on open transactions in the current phase.
  std::vector<std::string> watched_;  // Payloads ("path\0token\0") of recent WATCH requests.
};

}  // namespace vxs::differential
