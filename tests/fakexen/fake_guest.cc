// fake-guest: runs one guest of the fake machine in a separate process and prints a one-line
// summary. The exit status is 0 on success, 1 if the daemon replied incorrectly or not at all, and
// 2 for a usage error.
#include <chrono>
#include <csignal>
#include <cstdint>
#include <iostream>
#include <map>
#include <random>
#include <string>

#include "store/base/cli11/cli11.hh"
#include "tests/fakexen/guest_modes.hh"

namespace vxs::fakexen {
namespace {

using std::chrono::steady_clock;

struct Options {
  std::string machine;
  uint32_t domid = 0;
  std::string mode = "busy";
  double seconds = 1;
  uint64_t bytes = 0;
  uint64_t seed = 1;
};

const std::map<std::string, Abuse> kAbuseModes{{"indices", Abuse::kIndices},
                                               {"overlong", Abuse::kOverlong},
                                               {"noise", Abuse::kNoise},
                                               {"no-read", Abuse::kNoRead}};

steady_clock::time_point compute_deadline(const Options& options) {
  return steady_clock::now() + std::chrono::duration_cast<steady_clock::duration>(
                                   std::chrono::duration<double>(options.seconds));
}

void run_busy_guest(support::FakeGuest& guest, const Options& options) {
  BusyGuest busy(guest, options.seed);
  const auto deadline = compute_deadline(options);
  while (steady_clock::now() < deadline) busy.step();
  std::cout << "requests " << busy.requests() << "\n";
}

// Attacks the ring until --seconds have elapsed or, if --bytes is set, until that many bytes have
// been written.
void run_hostile_guest(support::FakeGuest& guest, const Options& options, Abuse kind) {
  constexpr std::chrono::milliseconds kTimeout{20};
  std::mt19937_64 random(options.seed);
  uint64_t bytes = 0;
  uint64_t attacks = 0;
  uint64_t reconnects = 0;
  const auto deadline = compute_deadline(options);
  while (steady_clock::now() < deadline && (options.bytes == 0 || bytes < options.bytes)) {
    const size_t written = abuse(guest, kind, random);
    bytes += written;
    ++attacks;
    const bool stuck = written == 0 || guest.page().get(support::GuestPage::kError) != 0;
    if (kind != Abuse::kNoRead && (stuck || random() % 8 == 0)) {
      if (reconnect(guest, kTimeout)) ++reconnects;
    } else if (written == 0) {
      guest.wait_for_field(support::GuestPage::kError, 1, kTimeout);  // used only as a delay
    }
  }
  std::cout << "attacks " << attacks << " bytes " << bytes << " reconnects " << reconnects << "\n";
}

int run(const Options& options) {
  std::signal(SIGPIPE, SIG_IGN);  // the daemon may be killed at any time
  try {
    Machine machine(options.machine);
    support::FakeGuest guest(machine, options.domid);
    const auto abuse = kAbuseModes.find(options.mode);
    if (abuse == kAbuseModes.end()) {
      run_busy_guest(guest, options);
    } else {
      run_hostile_guest(guest, options, abuse->second);
    }
  } catch (const std::exception& error) {
    std::cout << "guest " << options.domid << ": " << error.what() << "\n";
    return 1;
  }
  return 0;
}

}  // namespace
}  // namespace vxs::fakexen

int main(int argc, char** argv) {
  vxs::fakexen::Options options;
  const auto parser =
      vxs::cli11::make_app("Run a well-behaved or malicious guest on the fake machine");
  CLI::App& app = *parser;
  app.add_option("--machine", options.machine, "Directory of the machine (FAKEXEN_DIR)")
      ->required();
  app.add_option("--domid", options.domid, "ID of an existing, already introduced domain")
      ->required();
  app.add_option("--mode", options.mode)
      ->check(CLI::IsMember({"busy", "indices", "overlong", "noise", "no-read"}));
  app.add_option("--seconds", options.seconds, "Duration of the run")->check(CLI::PositiveNumber);
  app.add_option("--bytes", options.bytes, "In a hostile mode, stop after writing this many bytes");
  app.add_option("--seed", options.seed);
  try {
    vxs::cli11::parse(app, argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  }
  return vxs::fakexen::run(options);
}
