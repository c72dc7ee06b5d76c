// swap_soak: swaps repeatedly between the packaged C xenstored and this build under load. Socket
// clients and guests verify every reply and watch event, while a simulated toolstack creates and
// destroys guests (see tests/crash/preserved).
#include <atomic>
#include <chrono>
#include <cstdio>
#include <exception>
#include <filesystem>
#include <random>
#include <string>
#include <thread>

#include "store/base/cli11/cli11.hh"
#include "tests/crash/preserved/client_pool.hh"
#include "tests/crash/preserved/toolstack.hh"
#include "tests/support/requests.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/stock_host.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/xen_program.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using preserved::Clock;
using preserved::Violation;
using support::WireClient;
using support::write_or_throw;
using support::zstrings;

struct Options {
  std::uint64_t swaps = 20;
  std::size_t clients = 16;
  std::size_t guests = 8;
  std::uint64_t seed = 0;
  std::uint64_t max_delay_ms = 60;  // Maximum delay between two swaps.
};

// Requests one swap after another. Uses its own thread, because each request blocks until the swap
// is complete.
class Swapper {
 public:
  Swapper(const StockHost& host, const Options& options)
      : host_(host), options_(options), thread_([this] { run(); }) {}
  ~Swapper() {
    stop_ = true;
    thread_.join();
  }
  Swapper(const Swapper&) = delete;
  Swapper& operator=(const Swapper&) = delete;

  [[nodiscard]] bool swapping() const { return swapping_; }
  [[nodiscard]] std::uint64_t swaps() const { return swaps_; }
  [[nodiscard]] bool finished() const { return finished_; }
  // Returns the error message, or "" on success. Only valid once finished() is true.
  [[nodiscard]] const std::string& failure() const { return failure_; }
  [[nodiscard]] std::string format_durations() const {
    return "longest swap " + std::to_string(longest_ms_) + " ms, total " +
           std::to_string(total_ms_) + " ms";
  }

 private:
  void run() {
    std::mt19937_64 random(options_.seed);
    try {
      WireClient client(host_.socket_path());
      while (!stop_ && swaps_ < options_.swaps) {
        // Delay: varies the moment of the swap.
        std::this_thread::sleep_for(std::chrono::milliseconds(random() % options_.max_delay_ms));
        const bool to_vxenstored = swaps_ % 2 == 0;
        const auto begin = Clock::now();
        swapping_ = true;
        const auto result = StockHost::live_update(
            client, to_vxenstored ? StockHost::vxenstored_binary() : StockHost::stock_binary(),
            {"-t", "20"});
        if (result != "OK") throw std::runtime_error("live-update: " + result);
        const auto reply = client.call(support::kDirectory, zstrings({"/"}));
        if (reply.is_error()) throw std::runtime_error("DIRECTORY: " + reply.error());
        swapping_ = false;
        const auto ms =
            std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - begin).count();
        longest_ms_ = std::max<long>(longest_ms_, ms);
        total_ms_ += ms;
        ++swaps_;
      }
    } catch (const std::exception& error) {
      failure_ = "swap " + std::to_string(swaps_ + 1) + ": " + error.what();
    }
    finished_ = true;
  }

  const StockHost& host_;
  Options options_;
  std::atomic<bool> swapping_{false}, stop_{false}, finished_{false};
  std::atomic<std::uint64_t> swaps_{0};
  std::string failure_;
  long longest_ms_ = 0, total_ms_ = 0;
  std::thread thread_;
};

class Soak {
 public:
  explicit Soak(const Options& options) : options_(options) {
    WireClient client(host_.socket_path());
    preserved::ClientPoolConfig pool_config;
    pool_config.clients = options.clients;
    pool_config.guests = options.guests;
    pool_config.allow_reconnect = false;  // C xenstored does not support ring reconnection.
    pool_config.use_watch_depth = false;  // Stream version 1 has no watch depths.
    // While an update is pending, C xenstored delays TRANSACTION_START but not the requests that
    // follow it, so clients must wait for its reply before they send further requests.
    pool_config.wait_for_tx_start = true;
    pool_config.seed = options.seed;
    write_or_throw(client, "/soak", "");
    // Guests read and increment the nodes under /soak, and each has its own subtree there.
    if (client.call(support::kSetPerms, zstrings({"/soak", "b0"})).is_error()) {
      throw std::runtime_error("SET_PERMS /soak");
    }
    for (std::size_t n = 0; n < options.clients + options.guests; ++n) {
      write_or_throw(client, preserved::client_root(n), "");
      write_or_throw(client, preserved::heartbeat_path(n), "0");
    }
    pool_config.root_perms =
        client.call(support::kGetPerms, zstrings({preserved::client_root(0)})).payload;
    const preserved::Client::DumpFunction dump =
        [this](const std::string& root) -> std::optional<StoreDump> {
      WireClient dump_client(host_.socket_path());
      return dump_store(dump_client, root);
    };
    const auto connect = preserved::socket_connector(host_.socket_path(), true);
    client_pool_ = std::make_unique<preserved::ClientPool>(
        pool_config, connect, dump,
        [this](std::size_t number) { return toolstack_->connect(number); });
    for (std::size_t n = 0; n < client_pool_->shared_state().pairs.size(); ++n) {
      for (const char half : {'a', 'b'}) write_or_throw(client, preserved::pair_path(n, half), "0");
    }
    toolstack_ = std::make_unique<preserved::Toolstack>(
        preserved::ToolstackConfig{.first_index = options.clients,
                                   .guests = options.guests,
                                   .seed = options.seed,
                                   .stock_compatible = true},
        host_.machine().machine(), client_pool_->shared_state(), connect);
  }

  void run() {
    Swapper swapper(host_, options_);
    bool swapping = false;
    while (!swapper.finished()) {
      if (swapper.swapping() != swapping) {
        swapping = !swapping;
        swapping ? client_pool_->on_killed(Clock::now()) : client_pool_->on_recovered(Clock::now());
      }
      run_once(5ms);
    }
    if (!swapper.failure().empty()) throw Violation(swapper.failure());
    verify_final_state();
    summary_ = std::to_string(swapper.swaps()) + " swaps, " + swapper.format_durations() + '\n' +
               client_pool_->format_statistics() + '\n' + toolstack_->format_statistics();
  }

  [[nodiscard]] const std::string& summary() const { return summary_; }
  [[nodiscard]] std::string output() const { return host_.output(); }

 private:
  void run_once(std::chrono::milliseconds max_wait) {
    toolstack_->run_once(Clock::now());
    client_pool_->run_once(std::min(max_wait, toolstack_->max_wait()), {toolstack_->fd()});
  }

  void verify_final_state() {
    client_pool_->on_recovered(Clock::now());
    client_pool_->set_quiescing(true);
    const auto begin = Clock::now();
    while (!client_pool_->is_quiesced() || !toolstack_->is_quiesced()) {
      run_once(10ms);
      if (Clock::now() - begin > 2 * client_pool_->shared_state().timeout) {
        throw Violation("timed out waiting for clients to become idle: " +
                        (client_pool_->is_quiesced() ? toolstack_->describe_busy()
                                                     : client_pool_->describe_busy()));
      }
    }
    WireClient client(host_.socket_path());
    for (const auto& checker : client_pool_->clients()) {
      const auto mismatch = checker->tree().compare(dump_store(client, checker->tree().root()));
      if (!mismatch.empty())
        throw Violation(checker->name() + ": " + mismatch + '\n' + checker->transcript());
    }
    for (std::size_t n = 0; n < client_pool_->shared_state().pairs.size(); ++n) {
      const auto value = [&](char half) {
        return client.call(support::kRead, zstrings({preserved::pair_path(n, half)})).payload;
      };
      const std::string a = value('a');
      if (a != value('b')) throw Violation("the halves of pair " + std::to_string(n) + " differ");
      const preserved::CounterPair& pair = client_pool_->shared_state().pairs[n];
      if (const auto mismatch = pair.check_value(a, pair.acknowledged()); !mismatch.empty()) {
        throw Violation("pair " + std::to_string(n) + ": " + mismatch);
      }
    }
  }

  Options options_;
  StockHost host_;
  std::unique_ptr<preserved::Toolstack> toolstack_;
  std::unique_ptr<preserved::ClientPool> client_pool_;
  std::string summary_;
};

}  // namespace
}  // namespace vxs::test

int main(int argc, char** argv) {
  using namespace vxs::test;
  Options options;
  const auto parser = vxs::cli11::make_app("Swap between C xenstored and vxenstored under load");
  CLI::App& app = *parser;
  app.add_option("--soak,--swaps", options.swaps, "Number of swaps");
  app.add_option("--clients", options.clients, "Number of socket clients");
  app.add_option("--guests", options.guests, "Number of guests");
  app.add_option("--seed", options.seed, "Random seed (0 picks a new one for each run)");
  app.add_option("--longest-ms", options.max_delay_ms, "Maximum delay between swaps in ms")
      ->check(CLI::PositiveNumber);
  try {
    vxs::cli11::parse(app, argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error);
  }
  if (options.seed == 0) options.seed = std::random_device()();
  std::printf("swap_soak: seed %llu\n", static_cast<unsigned long long>(options.seed));
  (void)std::fflush(stdout);
  vxs::support::require_xen_utils();
  vxs::support::reserve_shared_memory();
  std::unique_ptr<Soak> soak;
  try {
    soak = std::make_unique<Soak>(options);
    soak->run();
    std::printf("%s\n", soak->summary().c_str());
    return 0;
  } catch (const std::exception& error) {
    std::printf("FAILED: %s\n", error.what());
    if (soak) std::printf("Daemon output:\n%s\n", soak->output().c_str());
  }
  return 1;
}
