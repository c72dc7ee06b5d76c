// Tests live update under load. Clients verify every reply and event, and must see no errors.
//
// IDs such as H5 in test names refer to docs/internals/conformance.md.
#include <algorithm>
#include <atomic>
#include <thread>

#include "tests/integration/daemon/update/update_fixture.hh"

namespace vxs::test {
namespace {

/// A client that increments a counter in its own node and checks its own watch events. Each round
/// runs with a transaction open.
class CountingClient {
 public:
  CountingClient(const std::string& socket, int number)
      : path_("/load/" + std::to_string(number)), client_(socket) {}

  void run(const std::atomic<bool>& stop) {
    try {
      work(stop);
    } catch (const std::exception& error) {
      error_message = error.what();
    }
  }
  std::string error_message;
  std::atomic<int> rounds = 0;

 private:
  void check(bool condition, const std::string& description) {
    if (!condition && error_message.empty())
      error_message = path_ + ", round " + std::to_string(rounds) + ": " + description;
  }
  std::string call(std::uint32_t type, const std::string& payload, std::uint32_t tx = 0) {
    const auto reply = client_.call(type, payload, tx);
    return reply.is_error() ? reply.error() : reply.payload;
  }
  void work(const std::atomic<bool>& stop) {
    const std::string ok("OK\0", 3);
    check(call(support::kWatch, zstrings({path_, "t"})) == ok, "WATCH");
    check(call(support::kWrite, zstrings({path_})) == ok, "initial WRITE");
    while (!stop && error_message.empty()) {
      ++rounds;
      const std::string value = std::to_string(rounds);
      const auto tx =
          static_cast<std::uint32_t>(std::stoul(call(support::kTransactionStart, zstrings({""}))));
      check(call(support::kWrite, zstrings({path_ + "/tx"}) + value, tx) == ok,
            "WRITE in transaction");
      (void)client_.take_events();
      check(call(support::kWrite, zstrings({path_}) + value) == ok, "WRITE");
      bool seen = false;
      for (const auto& event : client_.drain()) seen = seen || event.path == path_;
      check(seen, "no event");
      check(call(support::kRead, zstrings({path_})) == value, "READ");
      check(call(support::kRead, zstrings({path_ + "/tx"}), tx) == value, "READ in transaction");
      const std::string end_reply = call(support::kTransactionEnd, zstrings({"T"}), tx);
      check(end_reply == ok, "TRANSACTION_END: " + end_reply);
      check(call(support::kRead, zstrings({path_ + "/tx"})) == value, "READ after commit");
    }
  }

  std::string path_;
  WireClient client_;
};

TEST_F(LiveUpdate, H5_LosesNothingUnderLoad) {
  const std::string even = copy_vxenstored("even");
  const std::string odd = copy_vxenstored("odd");
  std::vector<std::unique_ptr<CountingClient>> clients;
  std::vector<std::thread> threads;
  std::atomic<bool> stop = false;
  for (int i = 0; i < 6; ++i) {
    clients.push_back(std::make_unique<CountingClient>(supervisor.socket_path(), i));
    threads.emplace_back([&stop, client = clients.back().get()] { client->run(stop); });
  }
  constexpr int kUpdates = 8;
  for (int i = 0; i < kUpdates; ++i) {
    for (const auto& counter : clients) {
      const auto target = counter->rounds + 10;
      EXPECT_TRUE(eventually([&] { return counter->rounds >= target; }));
    }
    const std::string next = i % 2 == 0 ? even : odd;
    const Result result = update({next});
    EXPECT_EQ(result.code, 0) << result.output;
    EXPECT_EQ(daemon_binary(), next);
  }
  stop = true;
  for (auto& thread : threads) thread.join();
  for (const auto& client : clients) {
    EXPECT_EQ(client->error_message, "");
    EXPECT_GT(client->rounds, kUpdates);
  }
}

}  // namespace
}  // namespace vxs::test
