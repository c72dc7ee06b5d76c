// Attacks that use a corrupt ring page or malformed messages.
//
// IDs in test names, such as J1, refer to docs/internals/conformance.md.
#include <random>

#include "tests/fakexen/guest_modes.hh"
#include "tests/integration/abuse/fixture.hh"

namespace vxs::abuse {
namespace {

using testing::AnyOf;

constexpr std::uint32_t kPathTypes[] = {kDirectory, kRead, kGetPerms, kMkdir, kRm};

class Rings : public Abuse {
 protected:
  void SetUp() override {
    Abuse::SetUp();
    add_guest(kBadDomid);
  }
  FakeGuest& bad_guest() { return guest(kBadDomid); }

  /// Reintroduces the domain, which resets its ring from any state, and checks that the ring works.
  void reintroduce() {
    ASSERT_EQ(introduce(bad_guest()), kOk);
    bad_guest().reinitialise();
    ASSERT_EQ(write(bad_guest(), "alive", "yes"), kOk);
  }
};

TEST_F(Rings, J1_XSA38_InvalidIndexDisablesOnlyThatRing) {
  std::mt19937_64 random(1);
  long disabled = 0;
  const auto attack = [&] {
    fakexen::corrupt_indices(bad_guest(), random);
    if (bad_guest().wait_for_field(GuestPage::kError, 2, milliseconds(2))) ++disabled;
    fakexen::reconnect(bad_guest(), milliseconds(20));
  };
  measure_during(attack);
  // On a busy machine the attack may run only once, and the daemon may not check the ring within
  // the 2 ms timeout.
  eventually([&] {
    if (disabled == 0) attack();
    return disabled > 0;
  });
  EXPECT_GT(disabled, 0) << "no invalid index was detected";
  reintroduce();
}

TEST_F(Rings, J2_XSA72_OversizedReplyReturnsE2big) {
  ASSERT_EQ(mkdir(dom0(), "/list"), kOk);
  for (int i = 0; i < 450; ++i) {
    ASSERT_EQ(mkdir(dom0(), "/list/child-" + std::to_string(1000 + i)), kOk);
  }
  ASSERT_EQ(set_perms(dom0(), "/list", "r0"), kOk);
  measure_during([&] { EXPECT_EQ(call(bad_guest(), kDirectory, {"/list"}), "!E2BIG"); });
  EXPECT_GT(call(bad_guest(), kDirectoryPart, {"/list", "0"}).size(), 4000U);
  ASSERT_EQ(rm(dom0(), "/list"), kOk);
}

TEST_F(Rings, J8_XSA323_AllRequestsRejectOverlongPath) {
  std::string path = "a";
  while (path.size() < 2049) path += "/a";
  ASSERT_EQ(path.size(), 2049U);
  measure_during([&] {
    for (const std::uint32_t type : kPathTypes)
      EXPECT_EQ(call(bad_guest(), type, {path}), "!EINVAL");
    EXPECT_EQ(write(bad_guest(), path, "x"), "!EINVAL");
    EXPECT_EQ(watch(bad_guest(), path, "t"), "!EINVAL");
    EXPECT_EQ(set_perms(bad_guest(), path, "n2"), "!EINVAL");
    EXPECT_EQ(call(bad_guest(), kDirectoryPart, {path, "0"}), "!EINVAL");
  });
  path.resize(2047);
  EXPECT_EQ(read(bad_guest(), path), "!ENOENT") << "a shorter path should be valid";
}

TEST_F(Rings, J9_XSA324_DropsOversizedEventAndKeepsRing) {
  const std::string path = "x/" + std::string(2000, 'n');
  const std::string token(3000, 't');
  ASSERT_EQ(mkdir(bad_guest(), "x"), kOk);
  ASSERT_EQ(watch(bad_guest(), "x", token), kOk);
  ASSERT_EQ(bad_guest().drain().size(), 1U);
  measure_during([&] {
    EXPECT_EQ(write(bad_guest(), path, "v"), kOk);
    EXPECT_EQ(rm(bad_guest(), path), kOk);
  });
  EXPECT_TRUE(bad_guest().drain().empty()) << "the event should exceed the maximum payload size";
  ASSERT_EQ(write(bad_guest(), "x/short", "v"), kOk);
  EXPECT_EQ(bad_guest().drain().size(), 1U);
}

TEST_F(Rings, J10_XSA325_DisabledRingStillFiresReleaseEvent) {
  WireClient toolstack(daemon().socket_path());
  ASSERT_EQ(watch(toolstack, "@releaseDomain", "token"), kOk);
  ASSERT_EQ(toolstack.drain().size(), 1U);
  bad_guest().send_some(std::string(16, '\xff'));
  EXPECT_TRUE(bad_guest().wait_for_field(GuestPage::kError, 3))
      << "a 4 GiB message should disable the ring";
  EXPECT_TRUE(toolstack.drain(milliseconds(20)).empty());
  EXPECT_EQ(call(dom0(), kIsDomainIntroduced, {"2"}), std::string("T\0", 2));
  destroy(kBadDomid);
  toolstack.wait_for_event();
  EXPECT_EQ(toolstack.drain(milliseconds(50)).size(), 1U);
}

TEST_F(Rings, J11_XSA330_ResetWatchesLeaksNothing) {
  measure_during([&] {
    for (int i = 0; i < 100; ++i) {
      ASSERT_EQ(watch(bad_guest(), "w/" + std::to_string(i), "t"), kOk);
    }
    bad_guest().take_events();
    ASSERT_EQ(call(bad_guest(), kResetWatches, {""}), kOk);
  });
  EXPECT_EQ(status(dom0(), "watches"), 0);
  (void)bad_guest().drain();
  ASSERT_EQ(write(bad_guest(), "w/1", "v"), kOk);
  EXPECT_TRUE(bad_guest().drain().empty());
}

TEST_F(Rings, J16_XSA416_ReconnectAfterPartialRequestLeaksNoMemory) {
  std::mt19937_64 random(16);
  const std::string request = encode({kWrite, 1, 0, zstrings({"key"}) + std::string(1500, 'v')});
  measure_during([&] {
    bad_guest().send_some(std::string_view(request).substr(0, 1 + random() % 1024));
    fakexen::reconnect(bad_guest(), kDefaultTimeout);
    EXPECT_EQ(write(bad_guest(), "key", "v"), kOk);
  });
  reintroduce();
}

TEST_F(Rings, J18_XSA418_CreatesReadsAndRemovesThousandLevelTree) {
  std::string path = "d";
  for (int depth = 1; depth < 999; ++depth) path += "/d";
  measure_during(
      [&] {
        ASSERT_EQ(write(bad_guest(), path, "deep"), kOk);
        EXPECT_EQ(read(bad_guest(), path), "deep");
        const std::uint32_t tx = start_tx(bad_guest());
        EXPECT_EQ(write(bad_guest(), path, "deeper", tx), kOk);
        EXPECT_THAT(commit(bad_guest(), tx), AnyOf(kOk, "!EAGAIN"));
        EXPECT_EQ(rm(bad_guest(), "d"), kOk);
      },
      96 * kMiB);
  ASSERT_EQ(write(bad_guest(), path, "deep"), kOk);  // left for the clean-up at domain destruction
}

TEST_F(Rings, J20_XSA420_NegativeAndHugeLengthsDisableRing) {
  std::vector<std::uint32_t> lengths{0xffffffffU, 0x80000000U, 0x7fffffffU, 4097U, 0xfffffff0U};
  std::size_t iteration = 0;
  measure_during([&] {
    std::string header = encode({kRead, 1, 0, ""});
    const std::uint32_t length = lengths[iteration++ % lengths.size()];
    header.replace(12, 4, reinterpret_cast<const char*>(&length), 4);
    bad_guest().send_some(header);
    EXPECT_TRUE(bad_guest().wait_for_field(GuestPage::kError, 3)) << length;
    EXPECT_TRUE(fakexen::reconnect(bad_guest(), kDefaultTimeout));
  });
  reintroduce();
}

TEST_F(Rings, J22_XSA425_SurvivesSoftResetWithRequestsInFlight) {
  WireClient toolstack(daemon().socket_path());
  ASSERT_EQ(watch(toolstack, domain_path(kBadDomid), "t"), kOk);
  const std::string requests = [] {
    std::string bytes;
    for (int i = 0; i < 20; ++i) bytes += encode({kWrite, 1, 0, zstrings({"key"}) + "v"});
    return bytes;
  }();
  measure_during([&] {
    bad_guest().send_some(requests);
    machine().soft_reset(kBadDomid);
    bad_guest().reinitialise();
    EXPECT_EQ(call(toolstack, kRelease, {"2"}), kOk);
    ASSERT_EQ(mkdir(toolstack, domain_path(kBadDomid)), kOk);  // RELEASE removed the guest's nodes
    ASSERT_EQ(set_perms(toolstack, domain_path(kBadDomid), "n2"), kOk);
    EXPECT_EQ(call(toolstack, kIntroduce, std::string_view(bad_guest().introduce_payload())), kOk);
    bad_guest().reinitialise();
    EXPECT_EQ(write(bad_guest(), "key", "v"), kOk);
    toolstack.take_events();
  });
}

TEST_F(Rings, J23_XSA481_LocalDomainWithTrailingSlashReturnsEinval) {
  measure_during([&] {
    for (const char* path : {"/local/domain/", "/local/domain//", "//", "a/"}) {
      for (const std::uint32_t type : kPathTypes)
        EXPECT_EQ(call(bad_guest(), type, {path}), "!EINVAL");
      EXPECT_EQ(write(bad_guest(), path, "x"), "!EINVAL");
      EXPECT_EQ(watch(bad_guest(), path, "t"), "!EINVAL");
    }
  });
}

TEST_F(Rings, J25_XSA484_ResetWatchesAbortsOpenTransaction) {
  measure_during([&] {
    const std::uint32_t tx = start_tx(bad_guest());
    ASSERT_NE(tx, 0U);
    ASSERT_EQ(write(bad_guest(), "in-transaction", "x", tx), kOk);
    EXPECT_EQ(call(bad_guest(), kResetWatches, {""}, tx), kOk);
    EXPECT_EQ(commit(bad_guest(), tx), "!ENOENT");
  });
  EXPECT_EQ(read(bad_guest(), "in-transaction"), "!ENOENT");
  EXPECT_EQ(status(dom0(), "open-transactions"), 0);
}

TEST_F(Rings, J27_XSA512_ReconnectLeaksNoWatches) {
  measure_during([&] {
    for (int i = 0; i < 50; ++i) {
      ASSERT_EQ(watch(bad_guest(), "w/" + std::to_string(i), "t"), kOk);
    }
    bad_guest().take_events();
    ASSERT_TRUE(fakexen::reconnect(bad_guest(), kDefaultTimeout));
  });
  EXPECT_EQ(status(dom0(), "watches"), 0);
  ASSERT_EQ(write(bad_guest(), "w/1", "v"), kOk);
  EXPECT_TRUE(bad_guest().drain().empty());
}

}  // namespace
}  // namespace vxs::abuse
