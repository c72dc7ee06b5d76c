// Unit tests for the handover to C xenstored: its command line, the checks of its binary, and the
// reply to the update request (H5, H7).
//
// IDs such as H7 in test names refer to docs/internals/conformance.md.
#include "daemon/update/handover_to_stock.hh"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include "store/base/descriptor.hh"
#include "store/migration/import_state.hh"
#include "tests/support/xen_program.hh"

namespace vxs::swap {
namespace {

using testing::ElementsAre;

config::QuotaSettings stock_defaults() {
  config::QuotaSettings quotas;
  for (const auto& [name, value] : store::migration::stock_default_quotas())
    quotas[config::quota_from_name(name).value()] = value;
  return quotas;
}

TEST(StockCommand, H7_DefaultConfigPassesOnlyTheHigherDefaultQuotas) {
  EXPECT_THAT(stock_command(config::Config(), {}, false, "/x/xenstored", {}),
              ElementsAre("/x/xenstored", "-E", "8192", "-W", "512", "-Q", "memory=8388608", "-t",
                          "64", "-q", "memory=6291456", "-U"));
}

TEST(StockCommand, I1_TranslatesNonDefaultSettings) {
  config::Config config;
  config.pid_file = "/run/pid";
  config.keep_orphans = true;
  config.watch_event_timeout = std::chrono::seconds(5);
  config::QuotaSettings quotas = stock_defaults();
  quotas[config::Quota::kNodes] = 7;
  quotas[config::Quota::kOutstanding] = 8;
  quotas[config::Quota::kNodeSize] = 0;
  quotas[config::Quota::kTransactionRequests] = 1;
  quotas[config::Quota::kSoftMemory] = 9;
  EXPECT_THAT(
      stock_command(config, quotas, true, "/x/xenstored", {}),
      ElementsAre("/x/xenstored", "-E", "7", "-Q", "outstanding=8", "-S", "2147483647", "-q",
                  "memory=9", "-N", "--pid-file", "/run/pid", "-K", "-w", "watch-event=5", "-U"));
}

TEST(StockCommand, H4_ExplicitCommandLineOverridesConfigAndFollowsQuotas) {
  config::Config config;
  config.pid_file = "/run/pid";
  config::QuotaSettings quotas = stock_defaults();
  EXPECT_THAT(stock_command(config, quotas, true, "/x/xenstored", "-U -K"),
              ElementsAre("/x/xenstored", "-U", "-K"));
  quotas[config::Quota::kWatches] = 512;
  EXPECT_THAT(stock_command(config, quotas, true, "/x/xenstored", " -E  5\t-K "),
              ElementsAre("/x/xenstored", "-W", "512", "-E", "5", "-K", "-U"));
}

TEST(StockCommand, F14_PassesBothDomidsOutsideDom0) {
  config::Config config;
  config.store_domid = 3;
  EXPECT_THAT(stock_command(config, stock_defaults(), false, "/x/xenstored", "-K"),
              ElementsAre("/x/xenstored", "--master-domid", "3", "--priv-domid", "0", "-K", "-U"));
}

TEST(SupportsStreamV2, H8_SearchesBinaryForMarkerString) {
  const std::string marker = "Migration stream version not supported.";
  const auto supports_v2 = [](const std::string& content) {
    const Descriptor file(::memfd_create("program", MFD_CLOEXEC));
    EXPECT_EQ(::write(file.get(), content.data(), content.size()),
              static_cast<ssize_t>(content.size()));
    return supports_stream_v2(file.get());
  };
  EXPECT_TRUE(supports_v2("ELF" + marker + '\0'));
  for (const std::size_t offset : {65'000U, 65'520U, 65'535U, 65'536U, 200'000U}) {
    EXPECT_TRUE(supports_v2(std::string(offset, 'x') + marker)) << offset;
  }
  EXPECT_FALSE(supports_v2(marker.substr(1)));
  EXPECT_FALSE(supports_v2(""));
  EXPECT_FALSE(supports_stream_v2(-1));
  const Descriptor packaged(
      ::open(support::xen_program("xenstored").c_str(), O_RDONLY | O_CLOEXEC));
  ASSERT_TRUE(packaged);
  EXPECT_FALSE(supports_stream_v2(packaged.get()));
}

TEST(StockFeatures, H10_WatchDepthAndWildcardDomidNeedXen422) {
  const Descriptor file(::memfd_create("program", MFD_CLOEXEC));
  ASSERT_EQ(::write(file.get(), "SET_FEATURE", 12), 12);
  EXPECT_EQ(stock_features(file.get()), 2U);
  ASSERT_EQ(::write(file.get(), "GET_QUOTA", 10), 10);
  EXPECT_EQ(stock_features(file.get()), 14U);
}

TEST(AcceptsStateStream, H4_RequiresBinaryThatMentionsStateDump) {
  const auto accepts_stream = [](const std::string& file) {
    const Descriptor program(::open(file.c_str(), O_RDONLY | O_CLOEXEC));
    return accepts_state_stream(program.get());
  };
  EXPECT_TRUE(accepts_stream(support::xen_program("xenstored")));
  for (const std::string& other :
       {support::xen_program("oxenstored"), std::string("/bin/true"), std::string("/dev/null"),
        std::string("/usr/sbin/xenstored"), std::string("/usr/sbin/oxenstored")}) {
    EXPECT_FALSE(accepts_stream(other)) << other;
  }
}

TEST(InstalledDaemons, IncludeThePackagedDaemon) {
  support::require_installed_xen_utils();
  EXPECT_THAT(installed_daemons("*"), testing::Contains(support::xen_program("xenstored")));
}

TEST(AppendOkReply, H5_ConsumesRequestAndQueuesReplyLast) {
  const protocol::Header request{.type = 0, .req_id = 6, .tx_id = 0, .len = 3};
  store::migration::LiveConnection live{.id = 1, .output = "before"};
  ASSERT_TRUE(protocol::append_frame(live.input, protocol::MessageType::kControl, 6, 0, "abc"));
  live.input += "half";
  append_ok_reply(request, live);
  EXPECT_EQ(live.input, "half");
  std::string expected = "before";
  ASSERT_TRUE(protocol::append_frame(expected, protocol::MessageType::kControl, 6, 0,
                                     std::string_view("OK\0", 3)));
  EXPECT_EQ(live.output, expected);
}

}  // namespace
}  // namespace vxs::swap
