// Leak test that repeatedly kills the daemon under one supervisor while clients and guests stay
// connected. The resource usage of both processes must not grow with the number of restarts.
//
// Exit status: 0 on success, 1 if a leak was found, 2 if the test could not run.
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "store/base/cli11/cli11.hh"
#include "tests/crash/preserved/resources.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace {

using namespace vxs::support;
using namespace std::chrono_literals;
using vxs::test::status_number;
using vxs::test::preserved::kMaxPackHandles;
using vxs::test::preserved::read_resource_usage;
using vxs::test::preserved::ResourceUsage;
using vxs::test::preserved::session_area_kb;

struct Options {
  unsigned restarts = 1000;
  unsigned clients = 16;
  unsigned guests = 4;
};

/// Number of restarts before the baseline sample, so that it includes one-off allocations.
constexpr unsigned kWarmUpRestarts = 8;

/// Allowed growth over the baseline. This covers normal fluctuation (open history files, allocator
/// pages), but not a leak on each restart.
constexpr ResourceUsage kSupervisorSlack{
    .descriptors = 0, .mappings = 2, .resident_kb = 512, .proportional_kb = 512};
constexpr ResourceUsage kDaemonSlack{
    .descriptors = 6, .mappings = 24, .resident_kb = 6 << 10, .proportional_kb = 6 << 10};
constexpr std::int64_t kSessionAreaSlackKb = 64;

struct Sample {
  ResourceUsage supervisor, daemon;
  std::int64_t session_area_kb = 0;
  std::uint64_t segments = 0;
};

class Scenario {
 public:
  explicit Scenario(const Options& options) {
    WireClient toolstack(process_.socket_path());
    for (std::uint32_t domid = 1; domid <= options.guests; ++domid) {
      machine_.create_domain(domid);
      guests_.emplace_back(machine_.machine(), domid);
      const std::string domain_path = "/local/domain/" + std::to_string(domid);
      checked_call(toolstack, kWrite, zstrings({domain_path}));
      checked_call(toolstack, kSetPerms, zstrings({domain_path, "n" + std::to_string(domid)}));
      checked_call(toolstack, kIntroduce, guests_.back().introduce_payload());
      checked_call(guests_.back(), kWatch, zstrings({"data", "token"}));
    }
    for (unsigned i = 0; i < options.clients; ++i) {
      WireClient& client = clients_.emplace_back(process_.socket_path());
      const std::string path = "/client/" + std::to_string(i);
      checked_call(client, kWrite, zstrings({path}) + "0");
      checked_call(client, kWatch, zstrings({path + "/watched", "token"}));
      // Leave a small transaction open.
      const auto tx = static_cast<std::uint32_t>(
          std::stoul(checked_call(client, kTransactionStart, zstrings({""}))));
      checked_call(client, kWrite, zstrings({path + "/open"}) + "not committed", tx);
      (void)client.take_events();
    }
  }

  void restart(unsigned number) {
    (void)process_.kill_daemon_nowait();
    for (std::size_t i = 0; i < clients_.size(); ++i) {
      const std::string path = "/client/" + std::to_string(i);
      checked_call(clients_[i], kWrite, zstrings({path}) + std::to_string(number));
    }
    for (auto& guest : guests_) checked_call(guest, kRead, zstrings({"no-such-node"}), 0, "ENOENT");
    // Short-lived connections must not leak either.
    WireClient transient(process_.socket_path());
    checked_call(transient, kWatch, zstrings({"/oneshot", "token"}));
  }

  /// Waits until the history has caught up and the daemon is idle, then takes a sample.
  Sample sample_when_idle() {
    const auto is_idle = [this] {
      WireClient status_client(process_.socket_path());
      return status_number(status_client, "history-lag-records") == 0 &&
             status_number(status_client, "connections") == clients_.size() + guests_.size() + 2;
    };
    if (!vxs::support::eventually(is_idle, vxs::support::kDefaultTimeout, 10ms))
      throw std::runtime_error("timed out waiting for the daemon to become idle");
    // Delay: lets the daemon's housekeeping timer expire twice.
    std::this_thread::sleep_for(600ms);
    vxs::support::yield_to(process_.daemon_pid());
    vxs::support::yield_to(process_.supervisor_pid());
    return take_sample();
  }

  [[nodiscard]] Sample take_sample() const {
    Sample sample;
    const auto supervisor = read_resource_usage(process_.supervisor_pid());
    const auto daemon_usage = read_resource_usage(process_.daemon_pid());
    if (!supervisor || !daemon_usage)
      throw std::runtime_error("the supervisor or the daemon is not running");
    sample.supervisor = *supervisor;
    sample.daemon = *daemon_usage;
    sample.session_area_kb = session_area_kb(process_.supervisor_pid());
    for (const auto& entry : std::filesystem::directory_iterator(process_.journal_dir())) {
      if (entry.path().filename().string().starts_with("segment")) ++sample.segments;
    }
    return sample;
  }

  [[nodiscard]] std::string output() const { return process_.output(); }

 private:
  static std::string checked_call(FrameClient& client, std::uint32_t type,
                                  const std::string& payload, std::uint32_t tx = 0,
                                  const std::string& expected_error = "") {
    const Frame reply = client.call(type, payload, tx);
    (void)client.take_events();
    if (reply.error() != expected_error) {
      throw std::runtime_error(type_name(type) +
                               " returned an unexpected result: " + reply.error());
    }
    return std::string(reply.payload.c_str());
  }

  FakeMachine machine_;
  VxenstoredProcess process_{
      {.args = {"--backoff-max", "0ms"}, .parent_dir = "/dev/shm", .machine = machine_.dir()}};
  std::vector<FakeGuest> guests_;
  std::vector<WireClient> clients_;
};

void print(unsigned restarts, const Sample& sample) {
  const auto format_usage = [](const ResourceUsage& usage) {
    return std::to_string(usage.descriptors) + " descriptors, " + std::to_string(usage.mappings) +
           " mappings, " + std::to_string(usage.resident_kb) + " KB resident (" +
           std::to_string(usage.proportional_kb) + " KB PSS)";
  };
  std::printf("after %u restarts: supervisor %s; daemon %s; session area %lld KB; %llu segments\n",
              restarts, format_usage(sample.supervisor).c_str(),
              format_usage(sample.daemon).c_str(), static_cast<long long>(sample.session_area_kb),
              static_cast<unsigned long long>(sample.segments));
  (void)std::fflush(stdout);
}

/// Returns one line for each resource that grew by more than `slack`.
std::string describe_growth(const char* process_name, const ResourceUsage& first,
                            const ResourceUsage& last, const ResourceUsage& slack) {
  std::string lines;
  const auto compare = [&](const char* resource, std::int64_t ResourceUsage::*member) {
    if (last.*member <= first.*member + slack.*member) return;
    lines += std::string("LEAK: ") + resource + " of the " + process_name + " grew from " +
             std::to_string(first.*member) + " to " + std::to_string(last.*member) +
             " (allowed growth: " + std::to_string(slack.*member) + ")\n";
  };
  compare("descriptors", &ResourceUsage::descriptors);
  compare("mappings", &ResourceUsage::mappings);
  compare("KB resident", &ResourceUsage::resident_kb);
  compare("KB PSS", &ResourceUsage::proportional_kb);
  return lines;
}

int check_for_leaks(Scenario& scenario, const Options& options) {
  for (unsigned i = 1; i <= kWarmUpRestarts; ++i) scenario.restart(i);
  const Sample first = scenario.sample_when_idle();
  print(kWarmUpRestarts, first);
  const unsigned step = std::max(options.restarts / 10, 1U);
  Sample last = first;
  for (unsigned i = 1; i <= options.restarts; ++i) {
    scenario.restart(kWarmUpRestarts + i);
    if (i % step != 0 && i != options.restarts) continue;
    last = scenario.sample_when_idle();
    print(kWarmUpRestarts + i, last);
  }
  // Retry, because only persistent growth is a leak. On a loaded machine it takes a while to
  // release the last status connection and the packs that are being compacted.
  std::string report;
  bool leaked = !eventually([&] {
    last = scenario.take_sample();
    report = describe_growth("supervisor", first.supervisor, last.supervisor, kSupervisorSlack) +
             describe_growth("daemon", first.daemon, last.daemon, kDaemonSlack);
    return report.empty();
  });
  std::printf("%s", report.c_str());
  if (last.session_area_kb > first.session_area_kb + kSessionAreaSlackKb) {
    leaked = true;
    std::printf("LEAK: the session area grew\n");
  }
  if (last.daemon.pack_handles > kMaxPackHandles) {
    leaked = true;
    std::printf("LEAK: the daemon has too many pack files open or mapped\n");
  }
  // Each restart adds a segment, but checkpoints allow old segments to be deleted.
  if (last.segments > 100) {
    leaked = true;
    std::printf("LEAK: too many journal segments\n");
  }
  if (leaked) std::printf("Daemon output:\n%s\n", scenario.output().c_str());
  return leaked ? 1 : 0;
}

int run(const Options& options) {
  Scenario scenario(options);
  try {
    return check_for_leaks(scenario, options);
  } catch (const std::exception&) {
    std::printf("Daemon output:\n%s\n", scenario.output().c_str());
    throw;
  }
}

}  // namespace

int main(int argc, char** argv) {
  const auto parser =
      vxs::cli11::make_app("Repeatedly kill and restart vxenstored, and check for resource leaks");
  CLI::App& app = *parser;
  Options options;
  app.add_option("--restarts", options.restarts)->check(CLI::Range(1, 1'000'000));
  app.add_option("--clients", options.clients)->check(CLI::Range(0, 1000));
  app.add_option("--guests", options.guests)->check(CLI::Range(0, 100));
  try {
    vxs::cli11::parse(app, argc, argv);
    return run(options);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  } catch (const std::exception& error) {
    std::printf("FAILED: %s\n", error.what());
    return 2;
  }
}
