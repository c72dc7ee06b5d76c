// Runs xenopsd's operations against each daemon, and compares the replies, the watch events and the
// resulting trees.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <span>

#include "store/base/text.hh"
#include "tests/integration/xenopsd/host.hh"

namespace vxs::xenopsd {
namespace {

using Transcript = std::vector<Exchange>;

// Appends each node, with its value and permissions, as if it were an exchange.
void append_tree(support::FrameClient& client, const std::string& path, Transcript& transcript) {
  const auto query = [&](std::uint32_t type) {
    return client.call(type, support::zstrings({path})).payload;
  };
  std::string permissions = query(support::kGetPerms);
  std::ranges::replace(permissions, '\0', ' ');
  transcript.push_back({"tree", "NODE " + path, permissions + "= " + query(support::kRead)});
  const std::string listing = query(support::kDirectory);
  auto names = split(listing, '\0');
  std::ranges::sort(names);
  for (const std::string_view name : names) {
    // Only oxenstored lists @introduceDomain and @releaseDomain as children of the root.
    if (name.empty() || name.starts_with('@')) continue;
    append_tree(client, fmt::format("{}/{}", path == "/" ? "" : path, name), transcript);
  }
}

// Two hosts, with one transcript that has the trees of both after each operation.
class Pool {
 public:
  explicit Pool(Daemon daemon) : a(daemon), b(daemon) {}

  void end_operation(const std::string& name) {
    for (std::size_t i = 0; i < 2; ++i) {
      Host& host = i == 0 ? a : b;
      const Transcript& all = host.xenopsd().recorder().transcript();
      if (copied_[i] == all.size()) continue;
      transcript.push_back({"test", fmt::format("{} on host {}", name, "ab"[i]), ""});
      transcript.insert(transcript.end(), all.begin() + std::ptrdiff_t(copied_[i]), all.end());
      copied_[i] = all.size();
      support::WireClient client(host.socket());
      append_tree(client, "/", transcript);
    }
  }

  Host a, b;
  Transcript transcript;

 private:
  std::array<std::size_t, 2> copied_{};
};

std::string describe(const Exchange& exchange) {
  std::string text = fmt::format("{}: {} -> {}", exchange.client, exchange.request, exchange.reply);
  for (const auto& [client, events] : exchange.events) {
    for (const auto& [path, token] : events)
      text += fmt::format("\n    event for {}: {} ({})", client, path, token);
  }
  return text + '\n';
}

void save_if_requested(const std::string& name, const Transcript& transcript) {
  const char* const directory = std::getenv("VXS_XENOPSD_OUTPUT");
  if (directory == nullptr) return;
  std::ofstream file(fmt::format("{}/{}.txt", directory, name));
  for (const Exchange& exchange : transcript) file << describe(exchange);
}

Transcript run_operations(Daemon daemon, const std::string& name) {
  Pool pool(daemon);
  Xenopsd &a = pool.a.xenopsd(), &b = pool.b.xenopsd();
  const std::vector<std::pair<std::string, std::function<void()>>> operations{
      {"start", [&] { a.start(kWeb); }},
      {"start another VM", [&] { a.start(kDb); }},
      {"reboot", [&] { a.reboot(kWeb); }},
      {"reboot by the guest", [&] { a.guest_shuts_down(kWeb, support::kReboot); }},
      {"suspend", [&] { a.suspend(kWeb); }},
      {"resume", [&] { a.resume(kWeb); }},
      {"migrate to the same host", [&] { a.migrate(kWeb, a); }},
      {"failed incoming migration", [&] { b.fail_to_receive(kWeb); }},
      {"migrate from a to b", [&] { a.migrate(kWeb, b); }},
      {"crash", [&] { b.guest_shuts_down(kWeb, support::kCrash); }},
      {"start after the crash", [&] { b.start(kWeb); }},
      {"shut down", [&] { b.shut_down(kWeb); }},
      {"destroy", [&] { a.destroy(kDb); }}};
  for (const auto& [operation, run] : operations) {
    try {
      run();
    } catch (const std::exception& error) {
      ADD_FAILURE() << name << ": " << operation << ": " << error.what();
      pool.end_operation(operation);
      break;
    }
    pool.end_operation(operation);
  }
  save_if_requested(name, pool.transcript);
  return pool.transcript;
}

const Transcript& vxenstored_transcript() {
  static const Transcript transcript = run_operations(Daemon::kVxenstored, "vxenstored");
  return transcript;
}

// A known difference. `remove` edits a pair of exchanges so that they no longer show it.
struct KnownDifference {
  const char* description;
  void (*remove)(Exchange& stock, Exchange& ours);
};

// Describes the first difference that `known` does not explain, or returns "".
std::string first_difference(const Transcript& expected, const Transcript& actual,
                             std::span<const KnownDifference> known = {}) {
  std::string operation;
  for (std::size_t i = 0; i < std::min(expected.size(), actual.size()); ++i) {
    if (expected[i].client == "test") operation = expected[i].request;
    if (expected[i] == actual[i]) continue;
    Exchange left = expected[i], right = actual[i];
    for (const KnownDifference& difference : known) difference.remove(left, right);
    for (Exchange* const exchange : {&left, &right})
      std::erase_if(exchange->events, [](const auto& entry) { return entry.second.empty(); });
    if (left != right) {
      return fmt::format("in '{}', expected\n{}but got\n{}", operation, describe(expected[i]),
                         describe(actual[i]));
    }
  }
  return expected.size() == actual.size() ? "" : "the transcripts have different lengths";
}

void expect_only(const std::vector<KnownDifference>& known, const Transcript& stock) {
  ASSERT_EQ(first_difference(stock, vxenstored_transcript(), known), "");
  for (std::size_t i = 0; i < known.size(); ++i) {
    std::vector<KnownDifference> others = known;
    others.erase(others.begin() + std::ptrdiff_t(i));
    EXPECT_NE(first_difference(stock, vxenstored_transcript(), others), "")
        << "this difference no longer occurs: " << known[i].description;
  }
}

bool is_destruction(const Exchange& exchange) { return exchange.request.starts_with("destroy "); }

bool is_node_event(const support::Event& event) { return event.path.starts_with('/'); }

// Calls `edit` for each client's events in both exchanges.
void edit_events(Exchange& stock, Exchange& ours, void (*edit)(std::vector<support::Event>&)) {
  for (Exchange* const exchange : {&stock, &ours}) {
    for (auto& [client, events] : exchange->events) edit(events);
  }
}

// IDs such as F9 refer to docs/internals/conformance.md.
const std::vector<KnownDifference> kFromCXenstored{
    {"F9: the events for a destroyed domain's nodes come in any order, before @releaseDomain",
     [](Exchange& stock, Exchange& ours) {
       if (!is_destruction(stock)) return;
       edit_events(stock, ours, [](std::vector<support::Event>& events) {
         std::sort(events.begin(), std::ranges::find_if_not(events, is_node_event));
       });
     }}};

// In each of these cases, vxenstored behaves like C xenstored.
const std::vector<KnownDifference> kFromOxenstored{
    {"B5: oxenstored sorts the entries of a directory",
     [](Exchange& stock, Exchange& ours) {
       if (stock.request.find("DIRECTORY ") == std::string::npos) return;
       auto names = split(ours.reply, ' ');
       std::ranges::sort(names);
       ours.reply = fmt::format("{}", fmt::join(names, " "));
     }},
    {"D11: at a commit, oxenstored fires an event for each request, not for each node",
     [](Exchange& stock, Exchange& /*ours*/) {
       if (!stock.request.starts_with("tx TRANSACTION_END ")) return;
       for (auto& [client, events] : stock.events)
         events.erase(std::unique(events.begin(), events.end()), events.end());
     }},
    {"D10: the events of several watches on one node come in a different order",
     [](Exchange& stock, Exchange& ours) {
       if (!stock.request.starts_with("WRITE ")) return;
       edit_events(stock, ours,
                   [](std::vector<support::Event>& events) { std::ranges::sort(events); });
     }},
    {"F9: oxenstored does not remove a destroyed domain's nodes, so it fires no events for them",
     [](Exchange& stock, Exchange& ours) {
       if (!is_destruction(stock)) return;
       for (auto& [client, events] : ours.events) std::erase_if(events, is_node_event);
     }},
    {"F9: only oxenstored still has a frontend to remove after a failed migration. xenopsd "
     "ignores the ENOENT",
     [](Exchange& stock, Exchange& ours) {
       if (stock.request != "RM /local/domain/1/device/vif/0" || ours.reply != "ENOENT") return;
       ours.reply = "OK";
       stock.events.erase("kernel");
     }},
    {"oxenstored stores the path of its program in /tool/xenstored",
     [](Exchange& stock, Exchange& /*ours*/) {
       if (stock.request == "NODE /tool/xenstored") stock.reply.resize(stock.reply.find("= ") + 2);
     }}};

TEST(XenopsdComparison, MatchesCXenstored) {
  expect_only(kFromCXenstored, run_operations(Daemon::kC, "xenstored"));
}

TEST(XenopsdComparison, MatchesOxenstored) {
  expect_only(kFromOxenstored, run_operations(Daemon::kOxenstored, "oxenstored"));
}

// Migrates a VM to the same host, which includes both halves of a migration between hosts. `inject`
// is called before each exchange of the migration.
Transcript migrate_with(const std::function<void(Host&, const std::string&)>& inject) {
  Host host;
  Xenopsd& xenopsd = host.xenopsd();
  xenopsd.start(kWeb);
  xenopsd.recorder().before_exchange = [&](const std::string& request) { inject(host, request); };
  xenopsd.migrate(kWeb, xenopsd);
  xenopsd.recorder().before_exchange = nullptr;
  xenopsd.reboot(kWeb);  // Needs the ring and the watches of the migrated guest.
  Transcript transcript = xenopsd.recorder().transcript();
  support::WireClient client(host.socket());
  append_tree(client, "/", transcript);
  return transcript;
}

TEST(XenopsdComparison, KillsDuringMigrationAreInvisible) {
  const Transcript undisturbed = migrate_with([](Host&, const std::string&) {});
  int handle_changes = 0, kills = 0;
  bool is_down = false;
  const Transcript disturbed = migrate_with([&](Host& host, const std::string& request) {
    if (std::exchange(is_down, false)) host.vxenstored().resume_supervisor();
    if (request.starts_with("sethandle ")) {
      // The next daemon finds a handle that no daemon has seen.
      host.vxenstored().kill_and_hold();
      is_down = true;
      ++handle_changes;
    } else if (request.starts_with("INTRODUCE ") || request.starts_with("shutdown ") ||
               request.starts_with("destroy ") || request.starts_with("tx RM /vm/") ||
               (request.starts_with("tx WRITE ") && request.find("/vm /vm/") != request.npos)) {
      host.vxenstored().kill_daemon();
      ++kills;
    }
  });
  save_if_requested("undisturbed", undisturbed);
  save_if_requested("killed", disturbed);
  EXPECT_EQ(first_difference(undisturbed, disturbed), "");
  EXPECT_EQ(handle_changes, 3);
  EXPECT_EQ(kills, 8);
}

}  // namespace
}  // namespace vxs::xenopsd
