#include <gtest/gtest.h>

#include <filesystem>
#include <random>

#include "replication/copies/allowance.hh"
#include "replication/copies/copy_files.hh"
#include "replication/copies/host_follower.hh"
#include "replication/copies/inventory.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::replication {
namespace {

constexpr std::uint64_t kCopyMiB = 1 << 20;

TEST(CopyAllowance, FloodingHostCannotEvictASmallerCopy) {
  const CopySpace space{.copies = {{"dead", {100 * kCopyMiB, 100 * kCopyMiB}},
                                   {"flood", {900 * kCopyMiB, ~std::uint64_t{0}}}},
                        .limit = 1000 * kCopyMiB,
                        .free_bytes = ~std::uint64_t{0}};
  EXPECT_GE(space.allowance("dead").bytes, 100 * kCopyMiB);
  EXPECT_GT(space.allowance("flood").bytes, 800 * kCopyMiB);
  EXPECT_LT(space.allowance("flood").bytes, 900 * kCopyMiB);
}

TEST(CopyAllowance, HostWithoutACopyLeavesRoomForABurst) {
  const CopySpace space{.copies = {{"small", {kCopyMiB, kCopyMiB}}, {"unreachable", {}}},
                        .limit = 1000 * kCopyMiB,
                        .free_bytes = ~std::uint64_t{0}};
  EXPECT_GT(space.allowance("small").bytes, 400 * kCopyMiB);
}

TEST(CopyAllowance, FullDiskStopsGrowthButDeletesNothing) {
  const CopySpace full{
      .copies = {{"large", {500 * kCopyMiB, 500 * kCopyMiB}}, {"small", {kCopyMiB, kCopyMiB}}},
      .limit = 2000 * kCopyMiB,
      .reserved_bytes = 2000 * kCopyMiB};
  CopySpace roomy = full;
  roomy.free_bytes = ~std::uint64_t{0};
  for (const char* host : {"large", "small", "new"}) {
    EXPECT_EQ(full.allowance(host).bytes, roomy.allowance(host).bytes);
    EXPECT_TRUE(full.allowance(host).is_frozen);
    EXPECT_FALSE(roomy.allowance(host).is_frozen);
  }
}

TEST(CopyAllowance, CopiesSettleWithinTheLimit) {
  for (unsigned seed = 0; seed < 200; ++seed) {
    std::mt19937_64 random(seed);
    CopySpace space{.limit = (64 + random() % 4000) * kCopyMiB};
    std::uint64_t used = 0;
    for (int round = 0; round < 15; ++round) {
      if (round < 10) space.copies[std::to_string(round)].wanted_bytes = kCopyMiB << random() % 13;
      for (auto& [host, copy] : space.copies) {
        const auto [allowed, is_frozen] = space.allowance(host);
        const std::uint64_t bytes = std::min(is_frozen ? copy.bytes : copy.wanted_bytes, allowed);
        ASSERT_TRUE(round < 13 || (bytes == copy.bytes && bytes != 0)) << seed;
        used += bytes - std::exchange(copy.bytes, bytes);
        ASSERT_LE(used, space.limit) << seed;
      }
    }
  }
}

TEST(CopyOnDemand, ExpiresOnlyIfAServerHasEverything) {
  const support::TempDir dir;
  FollowerContext context{"reader", {dir.path() + "/socket", dir.path() + "/copies"}, {}};
  const std::string copy = context.paths.copy("dead");
  std::filesystem::create_directories(copy + "/vxenstored/earlier/1");
  const CopyPolicy policy{.servers = {{.name = "holder", .address = {}}}};
  const auto survives = [&](std::chrono::minutes unused, const CopyEntry& held) {
    CopyPlan plan{.policy = policy, .survey = {.policy = policy}};
    plan.survey.inventories.emplace("holder", Inventory{{"dead", held}});
    (void)HostFollower(context, "dead", {}).run_round(plan, HostFollower::Clock::now() - unused);
    return std::filesystem::exists(copy);
  };
  const CopyEntry everything{.earlier = 1, .is_complete = true};
  EXPECT_TRUE(survives(HostFollower::kKeptFor / 2, everything));
  EXPECT_TRUE(survives(HostFollower::kKeptFor, {.earlier = 1}));
  EXPECT_TRUE(survives(HostFollower::kKeptFor, {.is_complete = true}));
  EXPECT_FALSE(survives(HostFollower::kKeptFor, everything));
}

TEST(CopyFiles, OnlyAMissingGenerationCountsAsZero) {
  const support::TempDir dir;
  const std::string repository = dir.path() + "/a.git", path = repository + ".generation";
  EXPECT_EQ(read_generation(repository).value(), 0U);
  ASSERT_TRUE(write_generation(repository, 7));
  EXPECT_EQ(read_generation(repository).value(), 7U);
  EXPECT_EQ(std::filesystem::status(path).permissions(), std::filesystem::perms{0644});
  std::filesystem::resize_file(path, 0);
  EXPECT_FALSE(read_generation(repository));
}

TEST(CopyFiles, LimitDoesNotShrinkWithTheFileSystem) {
  const support::TempDir dir;
  const client::CopyPaths paths{dir.path() + "/socket", dir.path()};
  const std::string record = dir.path() + "/disk-size";
  config::Config config;
  config.copies_max_size = {.percent = 1, .mib = 1U << 30U};
  const std::uint64_t limit = measure_copies(paths, config, "").limit;
  const std::uint64_t size = std::stoull(read_text(record).value());
  ASSERT_TRUE(replace_file(record, std::to_string(size * 1000)));
  for (int round = 0; round < 2; ++round) EXPECT_GT(measure_copies(paths, config, "").limit, limit);
}

TEST(CopyInventory, ExchangesOffersWithThePreviousRelease) {
  const std::string text = "sharing=in-memory stamp=a1 age-us=5";
  EXPECT_EQ(parse_offer(text).value().sharing, Sharing::kInMemory);
  EXPECT_EQ(format_offer(parse_offer(text + " redacted=0").value()), text);
}

TEST(CopyInventory, RejectsHostileEntries) {
  const CopyEntry copy{
      .offer = {.state = {.stamp = "a1", .age_us = 5}}, .seq = 7, .error = "x seq=1"};
  const std::string text = format_inventory({{"host-a", copy}});
  EXPECT_EQ(format_inventory(parse_inventory(text).value()), text);
  EXPECT_FALSE(parse_inventory(format_inventory({{"../vxenstored/history", copy}})));
  EXPECT_FALSE(parse_inventory(format_inventory({{"a", {.error = "\x1b[2J"}}})));
  EXPECT_FALSE(parse_inventory(format_inventory({{"a", {.generation = ~CopyGeneration{0}}}})));
  // One host's dates must not invalidate the whole list.
  EXPECT_TRUE(
      parse_inventory(format_inventory({{"a", {.offer = {.state = {.age_us = INT64_MAX}}}}})));
  EXPECT_FALSE(parse_offer("sharing=future stamp=a1 age-us=5"));
}

}  // namespace
}  // namespace vxs::replication
