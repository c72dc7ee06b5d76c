// A load-generating client for kill_soak. It sends random requests for its own subtree and keeps a
// model of the acknowledged state. The request in flight during a kill may or may not take effect.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "tests/crash/model.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {

// State shared by all client threads of a soak test.
struct SharedLoad {
  explicit SharedLoad(std::size_t clients) : counters_seen(clients) {}
  // Set before the daemon is killed, so that clients expect to be disconnected.
  std::atomic<bool> killing{false};
  // Two counts of increments of /soak/shared: those that were acknowledged, and those that were in
  // flight during the kill.
  std::atomic<std::uint64_t> increments{0}, increments_in_flight{0};
  // For each client, the highest value of its counter that another client has read. A value that
  // has been observed must survive the kill.
  std::vector<std::atomic<std::uint64_t>> counters_seen;
  std::atomic<std::uint64_t> conflicts{0};
};

class LoadClient {
 public:
  // Set `lossy` for --durability memory, where a restart may restore any earlier state.
  LoadClient(std::size_t index, std::uint64_t seed, bool lossy, SharedLoad& shared);

  [[nodiscard]] const std::string& root() const { return model_.root(); }

  // Sends requests until the daemon is killed. Runs on its own thread; other methods must not be
  // called concurrently.
  void run(const std::string& socket_path);
  // Returns the error that run() encountered, or "".
  [[nodiscard]] const std::string& failure() const { return failure_; }

  // Checks after a restart that `dump` matches the acknowledged state, with or without the
  // in-flight request. On success, adopts that state and returns "". Otherwise describes the
  // mismatch.
  std::string verify(const StoreDump& dump);
  // Returns the number of modifying requests acknowledged since the previous call, and resets it.
  std::uint64_t reset_acknowledged_count();

 private:
  void run_random_operation(support::WireClient& client);
  void run_change(support::WireClient& client);
  void run_transaction(support::WireClient& client);
  void increment_shared(support::WireClient& client);
  void read_own_node(support::WireClient& client);
  void read_peer_counter(support::WireClient& client);
  ModelRequest random_request();
  std::string random_path();
  // Applies `request` to `model` and sends it. Throws if the reply's status differs from the
  // status that the model predicts.
  void send(support::WireClient& client, Model& model, const ModelRequest& request,
            std::uint32_t tx_id);
  // Makes `pending_model_` the acknowledged state, once the reply has arrived.
  void acknowledge();
  std::uint64_t random_below(std::uint64_t n) { return random_() % n; }

  std::size_t index_;
  bool lossy_;
  SharedLoad& shared_;
  std::mt19937_64 random_;
  Model model_;
  std::optional<Model> pending_model_;  // model_ with the in-flight request applied.
  std::vector<Model> past_states_;  // If lossy_, every acknowledged state since the last restart.
  std::uint64_t counter_ = 0;
  std::uint64_t acknowledged_ = 0;
  std::string failure_;
};

}  // namespace vxs::test
