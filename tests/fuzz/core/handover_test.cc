// Hands the final state of each input of the corpus to the real C xenstored. To use another corpus,
// set VXS_CORPUS.
#include <fcntl.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "daemon/update/handover_to_stock.hh"
#include "daemon/update/stock_quotas.hh"
#include "tests/fuzz/core/host.hh"
#include "tests/fuzz/core/steps.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/wire_client.hh"

namespace vxs::fuzz {
namespace {

/// Returns the rings with their unfinished messages. Their ports belong to the fuzzer's Xen.
std::vector<store::migration::LiveConnection> rings_without_ports(DaemonProcess& process) {
  auto rings = store::migration::rings_from_state(process.server().domains().state());
  for (auto& attached : process.rings().hand_over(0)) {
    attached.local_port = 0;
    *std::ranges::find(rings, attached.id, &store::migration::LiveConnection::id) = attached;
  }
  return rings;
}

void hand_over(Host& host) {
  daemon::Server& server = host.daemon().server();
  const World& world = host.model().world();
  support::FakeMachine machine;
  for (const auto& [domid, boot] : world.conditions.boots) {
    if (domid != 0) machine.create_domain(domid);
  }
  const support::TempDir directory(support::scratch_parent());
  const Descriptor listener(support::StockDaemon::listen_in(directory.path()));

  const config::Config config;
  const auto quotas = swap::stock_quotas(server.head().tree(), server.domains(), server.accounts());
  const swap::HandoverState state{.config = config,
                                  .tree = server.head().tree(),
                                  .system = quotas.system,
                                  .connections = rings_without_ports(host.daemon()),
                                  .descriptors = {.socket_fd = listener.get()},
                                  .version = store::migration::stream::Version::k1,
                                  .features = 0};
  const std::string path = directory.path() + "/state_dump";
  const auto file = make_posix_file(Descriptor(::creat(path.c_str(), 0600)), path);
  ASSERT_TRUE(swap::write_stream(state, *file));
  auto arguments = swap::stock_command(config, quotas.global, true, "xenstored", "");
  arguments.erase(arguments.begin());
  const auto stock = support::StockDaemon::start_c(directory.path(), "", machine.dir(), arguments);

  // A request that was handed over may change the tree.
  if (std::ranges::any_of(state.connections, [](const auto& ring) { return !ring.input.empty(); }))
    return;
  support::WireClient client(stock.socket_path());
  for (const auto& [name, node] : world.head.nodes()) {
    // C xenstored applies path-max to dom0 too.
    if (name[0] == '@' || name.size() >= std::min(quotas.global[Quota::kPathMax], 2048U)) continue;
    EXPECT_EQ(client.call(support::kRead, name + '\0').payload, node.value) << name;
  }
}

TEST(CorpusHandover, StockDaemonLoadsEveryStateThatIsOffered) {
  const char* const other = std::getenv("VXS_CORPUS");
  const std::string corpus =
      other != nullptr ? other
                       : support::required_env("VXS_SOURCE_DIR") + "/tests/fuzz/corpus/core";
  int offered = 0;
  int refused = 0;
  for (const auto& entry : std::filesystem::directory_iterator(corpus)) {
    SCOPED_TRACE(entry.path());
    const std::string text = support::contents(entry.path());
    run_steps(std::vector<unsigned char>(text.begin(), text.end()), [&](Host& host) {
      host.cancel_crash();
      host.daemon().server().lifecycle().rescan();
      if (!swap::check_stock_can_load(host.daemon().server())) {
        ++refused;
        return;
      }
      ++offered;
      EXPECT_NO_THROW(hand_over(host));
    });
  }
  fmt::print("{} states were offered, and {} refused\n", offered, refused);
  EXPECT_GT(offered, refused);
}

}  // namespace
}  // namespace vxs::fuzz
