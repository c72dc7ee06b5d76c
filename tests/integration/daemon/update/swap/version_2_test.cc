// Tests for hot swaps with stream version 2, which C xenstored supports since Xen 4.21. The
// settings that only this version carries must still apply to the same guests and clients after the
// swap (H8..H11).
//
// IDs such as H11 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <optional>

#include "daemon/config/quota.hh"
#include "store/migration/import_state.hh"
#include "tests/integration/daemon/update/swap/swap_fixture.hh"
#include "tests/integration/daemon/update/swap/synthetic_stream.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/requests.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using nlohmann::json;
using support::Event;
using support::FakeGuest;
using support::FrameClient;
using support::GuestPage;
using support::read;
using support::WireClient;
using support::write;
using support::zstrings;
using testing::ElementsAre;
using testing::HasSubstr;

namespace migration = store::migration::stream;

std::string watch(FrameClient& client, std::initializer_list<std::string_view> args) {
  return client.call(support::kWatch, zstrings(args)).error();
}
std::string quota(FrameClient& dom0, std::initializer_list<std::string_view> args) {
  return dom0.call(support::kGetQuota, zstrings(args)).payload.c_str();
}

// --- Swap from C xenstored ---------------------------------------------------

// The features that xenstored 4.22 records for each domain (A19).
constexpr std::uint32_t kStockFeatures = 14;

// Starts vxenstored from a stream like that of xenstored 4.22, with guests 3 and 4 and one socket
// client.
class FromVersion2 : public SyntheticStream {
 protected:
  void SetUp() override {
    for (const std::uint32_t domid : {3U, 4U}) machine_.create_domain(domid);
    dom3_.emplace(machine_.machine(), 3);
    dom4_.emplace(machine_.machine(), 4);
    client_.emplace(socket_path());
    const Descriptor accepted(::accept(listener_.get(), nullptr, nullptr));
    ASSERT_TRUE(accepted);
    dom3_->page().set(GuestPage::kFeatures, kStockFeatures);
    dom4_->page().set(GuestPage::kFeatures, 2);

    begin(migration::Version::k2, events_.get());
    constexpr std::array kGlobalQuotas{migration::QuotaValue{.name = "nodes", .value = 4}};
    put(migration::GlobalQuota{.domain = kGlobalQuotas, .global = {}});
    const std::uint32_t ring = put_ring(*dom3_, bind(*dom3_), 77);
    put(migration::Watch{.connection = ring, .path = "device", .token = "d", .depth = 1});
    (void)put_ring(*dom4_, bind(*dom4_), 78);
    const std::uint32_t socket = ring + 2;
    put(migration::Connection{.id = socket, .spec = migration::SocketSpec{.fd = accepted.get()}});
    put(migration::Watch{.connection = socket, .path = "/tool", .token = "t", .depth = 0});
    put_domain_paths({&*dom3_, &*dom4_});
    // xenstored 4.22 lists the quotas of every domain. One of these is unknown to vxenstored.
    constexpr std::array kDom3Quotas{migration::QuotaValue{.name = "nodes", .value = 2},
                                     migration::QuotaValue{.name = "watches", .value = 2},
                                     migration::QuotaValue{.name = "future-name", .value = 1}};
    constexpr std::array kDom4Quotas{migration::QuotaValue{.name = "nodes", .value = 1000}};
    put(migration::Domain{.domid = 3, .features = kStockFeatures, .quotas = kDom3Quotas});
    put(migration::Domain{.domid = 4, .features = 2, .quotas = kDom4Quotas});
    start_daemon();
    EXPECT_EQ(read(*client_, "/"), "");
  }

  std::optional<FakeGuest> dom3_, dom4_;
  std::optional<WireClient> client_;
};

TEST_F(FromVersion2, H11_PreservesWatchDepth) {
  WireClient dom0(socket_path());
  for (const char* const daemon : {"daemon 1", "daemon 2"}) {
    SCOPED_TRACE(daemon);
    const std::string device_path = "/local/domain/3/device";
    for (const std::string& path : {device_path + "/vif/0", device_path + "/vif", device_path}) {
      ASSERT_EQ(write(dom0, path, daemon), "");
    }
    EXPECT_THAT(dom3_->drain(20ms), ElementsAre(Event{"device/vif", "d"}, Event{"device", "d"}));
    for (const char* const path : {"/tool/a", "/tool"}) ASSERT_EQ(write(dom0, path, daemon), "");
    EXPECT_THAT(client_->drain(20ms), ElementsAre(Event{"/tool", "t"}));
    kill_daemon();
    // After a crash, in-flight watch events may be delivered again (D14).
    ASSERT_EQ(read(dom0, "/tool"), daemon);
    (void)dom3_->drain(20ms);
    (void)client_->drain(20ms);
  }
}

TEST_F(FromVersion2, H10_PreservesGuestFeatures) {
  EXPECT_EQ(watch(*dom3_, {"a", "t", "1"}), "");
  EXPECT_EQ(watch(*dom4_, {"a", "t", "1"}), "EINVAL")
      << "dom4 does not have the watch depth feature";
  EXPECT_EQ(watch(*dom4_, {"a", "t"}), "");
  EXPECT_EQ(dom3_->call(support::kGetFeature, "").payload, zstrings({"14"}));
  EXPECT_EQ(dom4_->call(support::kGetFeature, "").payload, zstrings({"2"}));
  EXPECT_EQ(dom3_->page().get(GuestPage::kFeatures), kStockFeatures);
  EXPECT_EQ(dom4_->page().get(GuestPage::kFeatures), 2U);
}

TEST_F(FromVersion2, H10_PreservesPerDomainQuotas) {
  WireClient dom0(socket_path());
  for (const char* const daemon : {"daemon 1", "daemon 2"}) {
    SCOPED_TRACE(daemon);
    EXPECT_EQ(quota(dom0, {"3", "nodes"}), "2");
    EXPECT_EQ(write(*dom3_, "one", ""), "") << "second node, counting the domain path";
    EXPECT_EQ(write(*dom3_, "two", ""), "ENOSPC");
    for (const char* const path : {"one", "two", "three", "four"}) {
      EXPECT_EQ(write(*dom4_, path, ""), "");
    }
    kill_daemon();
  }
  EXPECT_EQ(watch(*dom3_, {"a", "t"}), "");
  EXPECT_EQ(watch(*dom3_, {"b", "t"}), "ENOSPC");
}

TEST_F(FromVersion2, H10_GlobalQuotasApplyToNewDomains) {
  WireClient dom0(socket_path());
  EXPECT_EQ(quota(dom0, {"nodes"}), "4");
  machine_.create_domain(5);
  FakeGuest dom5(machine_.machine(), 5);
  ASSERT_EQ(support::create_domain_path(dom0, 5), "");
  ASSERT_EQ(dom0.call(support::kIntroduce, dom5.introduce_payload()).payload, zstrings({"OK"}));
  for (const char* const path : {"one", "two", "three"}) EXPECT_EQ(write(dom5, path, ""), "");
  EXPECT_EQ(write(dom5, "four", ""), "ENOSPC");
}

// xenstored 4.22 lists every quota, both globally and for each domain, even if it was never set.
class From422 : public SyntheticStream {};

// Regression test: all quotas in such a stream were treated as explicitly set. They overrode the
// configuration, and a later handover reported each of them as lost.
TEST_F(From422, Bug_H10_DefaultQuotasDoNotOverrideConfiguration) {
  machine_.create_domain(3);
  FakeGuest dom3(machine_.machine(), 3);
  std::vector<migration::QuotaValue> defaults = store::migration::stock_default_quotas();
  defaults[static_cast<std::size_t>(config::Quota::kTransactions)].value = 30;
  std::vector<migration::QuotaValue> dom3_quotas = defaults;
  dom3_quotas[static_cast<std::size_t>(config::Quota::kWatches)].value = 7;
  begin(migration::Version::k2, events_.get());
  put(migration::GlobalQuota{.domain = defaults, .global = {}});
  (void)put_ring(dom3, bind(dom3), 77);
  put_domain_paths({&dom3});
  put(migration::Domain{.domid = 3, .features = kStockFeatures, .quotas = dom3_quotas});
  start_daemon({"--entry-nb", "500"});
  WireClient dom0(socket_path());
  EXPECT_EQ(quota(dom0, {"nodes"}), "500");
  EXPECT_EQ(quota(dom0, {"3", "nodes"}), "500");
  EXPECT_EQ(quota(dom0, {"3", "watches"}), "7") << "this quota was set explicitly";
  EXPECT_EQ(quota(dom0, {"3", "memory"}), "8388608");
  EXPECT_EQ(quota(dom0, {"3", "transactions"}), "30");
  EXPECT_EQ(dom0.call(support::kControl, zstrings({"quota", "set", "transactions", "40"})).error(),
            "");
  EXPECT_EQ(quota(dom0, {"3", "transactions"}), "40");
  const std::string file = dir_.path() + "/exported";
  support::Command command;
  command.argv = {support::required_env("VXS_BUILD_DIR") + "/tools/vxs", "export",
                  "--stream-version", "1", file};
  command.env = {{"XENSTORED_RUNDIR", dir_.path()}};
  command.output = dir_.path() + "/losses";
  EXPECT_EQ(support::ChildProcess(command).wait(support::kDefaultTimeout), 0);
  std::ifstream losses(command.output);
  std::vector<std::string> lines;
  for (std::string line; std::getline(losses, line);) {
    if (line.find("quota") != std::string::npos) lines.push_back(line);
  }
  EXPECT_THAT(lines, ElementsAre(HasSubstr("all domains: the quota transactions = 40"),
                                 HasSubstr("dom3: the quota watches = 7")));
}

// --- Swap to C xenstored -----------------------------------------------------

// Swaps to `fake_xenstored_4_22` instead of C xenstored. That program parses the stream according
// to the upstream specification, saves the results in found.json, and executes this build again.
class ToVersion2 : public SwapFixture {
 protected:
  static std::string fake_xenstored() { return support::helper_path("fake_xenstored_4_22"); }
  [[nodiscard]] json parsed_stream() const {
    std::ifstream file(dir() + "/found.json");
    return json::parse(file, nullptr, false);
  }
};

// `vxenstored-enable` does not pass -v.
TEST_F(ToVersion2, H10_RollbackPreservesFeaturesByDefault) {
  swap_to_vxenstored();
  FakeGuest dom3 = guest(3);
  WireClient requester = client();
  ASSERT_EQ(live_update(requester, fake_xenstored()), "OK");
  EXPECT_EQ(parsed_stream()["version"], 2);
  EXPECT_EQ(parsed_stream()["domains"]["3"]["features"], kStockFeatures);
  EXPECT_EQ(dom3.page().get(GuestPage::kFeatures), kStockFeatures);
}

TEST_F(ToVersion2, H8_ExplicitVersion1OverridesDefault) {
  swap_to_vxenstored();
  WireClient requester = client();
  ASSERT_EQ(live_update(requester, fake_xenstored(), {"-v", "1"}), "OK");
  EXPECT_EQ(parsed_stream()["version"], 1);
}

// CVE-2026-79607: a guest could crash the new C xenstored by setting a watch with a depth.
TEST_F(ToVersion2, J28_H11_TransfersFeaturesAndQuotasButDropsWatchDepth) {
  swap_to_vxenstored();
  WireClient dom0 = client();
  machine().create_domain(4);
  ASSERT_EQ(dom0.call(support::kSetFeature, zstrings({"4", "3"})).error(), "");
  FakeGuest dom4(machine().machine(), 4);
  ASSERT_EQ(support::create_domain_path(dom0, 4), "");
  ASSERT_EQ(dom0.call(support::kIntroduce, dom4.introduce_payload()).payload, zstrings({"OK"}));
  FakeGuest dom3 = guest(3);
  ASSERT_EQ(watch(dom3, {"device", "d", "1"}), "");
  ASSERT_EQ(watch(dom0, {"/tool", "t", "0"}), "");
  ASSERT_EQ(watch(dom0, {"/tool", "any"}), "");
  ASSERT_EQ(dom0.call(support::kSetQuota, zstrings({"3", "nodes", "4"})).error(), "");
  ASSERT_EQ(dom0.call(support::kControl, zstrings({"quota", "set", "watches", "50"})).error(), "");
  (void)dom3.drain();
  (void)dom0.drain();

  WireClient requester = client();
  ASSERT_EQ(live_update(requester, fake_xenstored(), {"-v", "2"}), "OK");
  const json stream = parsed_stream();
  ASSERT_TRUE(stream.is_object());
  EXPECT_EQ(stream["version"], 2);
  EXPECT_EQ(stream["watches"], json::parse(R"([["device", "d"], ["/tool", "t"],
                                                ["/tool", "any"]])"));
  for (const char* const lost : {"/local/domain/3/device (token d)", "/tool (token t)"}) {
    EXPECT_THAT(output(), HasSubstr(std::string(lost) + " loses its depth"));
  }
  EXPECT_EQ(stream["quotas"], json::parse(R"({"watches": 50})"));
  // C xenstored does not support ring reconnection, so that bit is cleared both in the stream and
  // in the ring pages.
  EXPECT_EQ(stream["domains"]["3"], json::parse(R"({"features": 14, "quotas": {"nodes": 4}})"));
  EXPECT_EQ(stream["domains"]["4"], json::parse(R"({"features": 2, "quotas": {}})"));

  EXPECT_EQ(read(dom0, "/"), "");
  EXPECT_EQ(dom3.page().get(GuestPage::kFeatures), 14U);
  EXPECT_EQ(dom4.page().get(GuestPage::kFeatures), 2U);
  EXPECT_EQ(write(dom3, "one", ""), "") << "fourth node, after the domain path and store/port";
  EXPECT_EQ(write(dom3, "two", ""), "ENOSPC");
  ASSERT_EQ(write(dom0, "/local/domain/3/device/vif/0", ""), "");
  ASSERT_EQ(write(dom0, "/local/domain/3/device/vif", ""), "");
  EXPECT_THAT(dom3.drain(20ms), ElementsAre(Event{"device/vif/0", "d"}, Event{"device/vif", "d"}));
  ASSERT_EQ(write(dom0, "/tool/a", ""), "");
  EXPECT_THAT(dom0.drain(20ms), ElementsAre(Event{"/tool/a", "t"}, Event{"/tool/a", "any"}));
  EXPECT_EQ(watch(dom4, {"a", "t", "1"}), "EINVAL");
  EXPECT_EQ(quota(dom0, {"watches"}), "50");
  EXPECT_TRUE(wait_for_log("stream version 2 ("));
}

}  // namespace
}  // namespace vxs::test
