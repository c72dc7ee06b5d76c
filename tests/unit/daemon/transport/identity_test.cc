// Tests domain identity. A domain whose handle (UUID) changes is still the same domain, whereas a
// domain that reuses a domid is a new one.
//
// IDs such as F8 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>

#include "tests/support/daemon/preserved_ring_fixture.hh"

namespace vxs::test {
namespace {

using daemon::Lifecycle;
using testing::Contains;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr std::uint8_t kCrash = 3;
constexpr std::uint8_t kSoftReset = 5;

class Identity : public PreservedRingTest {
 protected:
  static constexpr std::uint8_t kNewHandle = 0x77;

  Identity() {
    introduce(1);
    introduce(2);
    EXPECT_EQ(write(1, "/mine", "1"), "OK");
    original_incarnation_ = incarnation(1);
  }

  Lifecycle& lifecycle() { return run->server.lifecycle(); }
  /// Returns the domain's incarnation, or 0 if the domain is unknown.
  Incarnation incarnation(DomId domid) {
    const daemon::Domain* domain = run->domains.find(domid);
    return domain == nullptr ? 0 : domain->incarnation;
  }
  void advance(std::int64_t seconds) {
    clock.now_us += seconds * 1'000'000;
    (void)run->server.tick();
    iterate();
  }
  void watch_domains() {
    ASSERT_TRUE(run->rings.watch_domains([this] { lifecycle().rescan(); }));
  }
  /// Replaces a domain with a new one that has the same domid, handle and port number.
  void reuse_domid(DomId domid) {
    xen.destroy_domain(domid);
    create(domid);
  }
  void hide_page() { page_ = std::exchange(xen.at(1).page, nullptr); }
  void show_page() { xen.at(1).page = std::exchange(page_, nullptr); }

  void expect_same_domain() {
    EXPECT_EQ(incarnation(1), original_incarnation_);
    ASSERT_NE(connection(1), nullptr);
    EXPECT_EQ(read(1, "/mine"), "1");
    EXPECT_EQ(run->domains.find(1)->handle, xen.at(1).info.handle);
  }
  void expect_replaced(const std::string& reason) {
    EXPECT_NE(incarnation(1), original_incarnation_);
    EXPECT_FALSE(run->domains.is_introduced(1));
    EXPECT_EQ(run->head.tree().find("/mine"), nullptr);
    EXPECT_THAT(run->observer.messages,
                Contains(HasSubstr("dom1 is treated as a new domain: " + reason)));
  }

 private:
  Incarnation original_incarnation_ = 0;
  std::shared_ptr<MemoryHypervisor::Page> page_;
};

TEST_F(Identity, F8_MappedRingProvesIdentity) {
  xen.set_handle(1, kNewHandle);
  lifecycle().rescan();
  expect_same_domain();
  xen.set_handle(1, kNewHandle + 1);
  ASSERT_TRUE(lifecycle().ensure_known(1, Lifecycle::VerifyIdentity::kYes));
  expect_same_domain();
  EXPECT_THAT(run->observer.messages, IsEmpty());
}

TEST_F(Identity, DisabledRingProvesIdentity) {
  run->server.disable_ring(*connection(1));
  xen.set_handle(1, kNewHandle);
  lifecycle().rescan();
  xen.set_handle(1, kNewHandle + 1);
  restart();
  ASSERT_TRUE(lifecycle().introduce(1, 0, store_port(1)));
  EXPECT_NE(run->head.tree().find("/mine"), nullptr);
}

TEST_F(Identity, StubDomainKeepsTarget) {
  ASSERT_TRUE(run->server.introduced().set_target(2, 1));
  for (const DomId domid : {DomId{1}, DomId{2}}) xen.set_handle(domid, kNewHandle);
  lifecycle().rescan();
  EXPECT_EQ(run->domains.find(2)->target, 1);
  for (const DomId domid : {DomId{1}, DomId{2}}) xen.set_handle(domid, kNewHandle + 1);
  restart();
  expect_same_domain();
  EXPECT_EQ(connection(2)->caller().target, 1);
}

TEST_F(Identity, F8_InheritedChannelProvesIdentity) {
  crash();
  xen.set_handle(1, kNewHandle);
  start();
  expect_same_domain();
  // the previous daemon recorded the new handle, so the inherited channel is no longer needed
  restart(false);
  expect_same_domain();
}

TEST_F(Identity, GuestThatReconnectedFromAnotherPortKeepsIdentity) {
  crash();
  xen.move_channel(1, store_port(1), 40);
  start();
  ASSERT_NE(connection(1), nullptr);
  EXPECT_NE(run->head.tree().find("/mine"), nullptr);
}

TEST_F(Identity, TimerRecordsNewHandle) {
  advance(1);
  xen.set_handle(1, kNewHandle);
  advance(2);
  restart(false);
  expect_same_domain();
}

TEST_F(Identity, MissingHandleKeepsRecordedHandle) {
  const auto recorded = run->domains.find(1)->handle;
  xen.at(1).info.handle.reset();
  advance(3);
  restart();
  EXPECT_EQ(read(1, "/mine"), "1");
  EXPECT_EQ(run->domains.find(1)->handle, recorded);
}

// The state has no unique ID if it was imported from oxenstored or an older C xenstored.
TEST_F(Identity, F8_J7_MissingHandleDoesNotProveIdentity) {
  xen.set_handle(1, 0);
  lifecycle().rescan();
  crash(false);
  xen.at(1).info.handle.reset();
  xen.at(1).info.unique_id = 42;
  start();
  expect_replaced("its unique id was not recorded");
}

TEST_F(Identity, F8_RestartRecordsMissingUniqueId) {
  xen.at(1).info.handle.reset();
  xen.at(1).info.unique_id = 42;
  restart();
  restart(false);
  EXPECT_EQ(read(1, "/mine"), "1");
  EXPECT_EQ(run->domains.find(1)->unique_id, 42U);
}

TEST_F(Identity, F8_J7_RebindingPortDoesNotProveIdentity) {
  crash(false);
  xen.set_handle(1, kNewHandle);
  start();
  expect_replaced("its handle changed from 01000000-0000-0000-0000-000000000000 to 77000000-");
}

TEST_F(Identity, F8_J7_DetectsDomidReuseBetweenCheckAndMapping) {
  crash();
  xen.before_map = [this] {
    reuse_domid(1);
    xen.set_handle(1, kNewHandle);
  };
  start();
  EXPECT_FALSE(run->domains.is_introduced(1));
}

TEST_F(Identity, HandleChangeBetweenCheckAndMappingKeepsIdentity) {
  crash();
  xen.before_map = [this] { xen.set_handle(1, kNewHandle); };
  start();
  lifecycle().rescan();
  expect_same_domain();
}

TEST_F(Identity, F8_J7_DetectsDomidReuseWithSameHandleAfterCrash) {
  crash();
  reuse_domid(1);
  start();
  expect_replaced("its ring page");
}

TEST_F(Identity, F8_J7_DetectsDomidReuseWithSameHandleAfterCleanShutdown) {
  stop();
  reuse_domid(1);
  cold_start();
  expect_replaced("its ring page");
}

TEST_F(Identity, F8_J7_DetectsDomidReuseByDomainUnderConstruction) {
  crash(false);
  reuse_domid(1);
  hide_page();
  xen.at(1).channels.clear();
  start();
  expect_replaced("its ring page");
}

TEST_F(Identity, GuestWithClearedFeaturesSurvivesCleanShutdown) {
  guest(1).page().set_features(0);
  stop();
  cold_start();
  expect_same_domain();
}

TEST_F(Identity, ChannelOfWaitingRingProvesIdentity) {
  hide_page();
  for (std::uint8_t round = 0; round < 2; ++round) {
    restart();
    xen.set_handle(1, kNewHandle + round);
    lifecycle().rescan();
    advance(1);
  }
  xen.set_handle(1, kNewHandle + 2);
  show_page();
  advance(1);
  expect_same_domain();
}

TEST_F(Identity, F8_J7_WaitingRingIsNotAttachedToNewDomain) {
  hide_page();
  restart();
  const std::size_t bound = xen.bound_port_count();
  reuse_domid(1);
  advance(1);
  expect_replaced("its ring page");
  EXPECT_EQ(xen.bound_port_count(), bound - 1) << "the inherited channel should be released";
}

TEST_F(Identity, F8_J7_IntroducingReusedDomidOfWaitingRingStartsNewDomain) {
  const Incarnation before = incarnation(1);
  hide_page();
  restart();
  reuse_domid(1);
  ASSERT_TRUE(lifecycle().introduce(1, 0, store_port(1)));
  EXPECT_NE(incarnation(1), before);
  EXPECT_EQ(read(1, "/mine"), "ENOENT");
}

TEST_F(Identity, DomainWithoutRingKeepsIdentityIfNoDomainWasDestroyed) {
  watch_domains();
  create(3);
  const Incarnation before = lifecycle().incarnation_of(3, Lifecycle::VerifyIdentity::kYes).value();
  xen.set_handle(3, kNewHandle);
  EXPECT_EQ(lifecycle().incarnation_of(3, Lifecycle::VerifyIdentity::kYes), before);
}

TEST_F(Identity, F8_J7_DomainWithoutRingLosesIdentityIfVirqIsPending) {
  watch_domains();
  create(3);
  const Incarnation before = lifecycle().incarnation_of(3, Lifecycle::VerifyIdentity::kYes).value();
  reuse_domid(3);
  xen.set_handle(3, kNewHandle);
  xen.destroy_domain(2);
  lifecycle().refresh_handles();
  EXPECT_NE(lifecycle().incarnation_of(3, Lifecycle::VerifyIdentity::kYes), before);
  iterate();
  EXPECT_EQ(incarnation(2), 0U) << "the VIRQ that the check consumed must still be handled";
}

// Domain 1 is in the middle of xenopsd's soft reset: it has no ports.
class SoftReset : public Identity {
 protected:
  SoftReset() {
    xen.shutdown(1, kSoftReset);
    lifecycle().rescan();
    xen.soft_reset(1);
  }
  void finish() {
    advance(2);
    xen.at(1).channels[store_port(1)] = 0;
    ASSERT_TRUE(lifecycle().introduce(1, 0, store_port(1)));
    guest(1).clear_buffer();
    expect_same_domain();
  }
};

TEST_F(SoftReset, F3_DomainSurvivesDaemonCrashes) {
  restart();
  restart(false);
  finish();
}

TEST_F(SoftReset, F3_DomainSurvivesCleanShutdown) {
  stop();
  cold_start();
  finish();
}

TEST_F(SoftReset, F3_ClearedFeaturesDoNotImplyNewDomain) {
  guest(1).page().set_features(0);
  restart();
  finish();
}

TEST_F(SoftReset, F3_OutOfMemoryDoesNotImplyNewDomain) {
  xen.map_errno = ENOMEM;
  restart();
  xen.map_errno = 0;
  finish();
}

TEST_F(SoftReset, F8_J7_NewDomainWithSameHandleInheritsNothing) {
  restart();
  reuse_domid(1);
  advance(1);
  expect_replaced("its ring page");
}

TEST_F(SoftReset, F8_J7_ZeroedPageWithoutPortImpliesNewDomain) {
  crash(false);
  reuse_domid(1);
  xen.at(1).channels.clear();
  start();
  expect_replaced("its ring page");
}

TEST_F(SoftReset, GuestThatClearsItsPageDoesNotAffectOthers) {
  const Incarnation other = incarnation(2);
  ASSERT_EQ(write(2, "/other", "2"), "OK");
  ASSERT_EQ(call(2, wire::kWatch, zstrings({"/other", "t"})), "OK");
  crash();
  xen.at(1).page->bytes = {};
  start();
  expect_replaced("its ring page");
  EXPECT_EQ(incarnation(2), other);
  EXPECT_EQ(read(2, "/other"), "2");
  EXPECT_EQ(call(2, wire::kWatch, zstrings({"/other", "t"})), "EEXIST");
}

TEST_F(Identity, GuestThatClearsPageButKeepsChannelKeepsIdentity) {
  crash();
  xen.at(1).page->bytes = {};
  start();
  EXPECT_NE(run->head.tree().find("/mine"), nullptr);
}

// Domain 1 has a watch and an open transaction.
class CancelledSuspend : public Identity {
 protected:
  CancelledSuspend() {
    EXPECT_EQ(watch(), "OK");
    tx_ = static_cast<std::uint32_t>(std::stoul(call(1, wire::kTransactionStart, zstrings({""}))));
  }
  std::string watch() { return call(1, wire::kWatch, zstrings({"/w", "t"})); }
  void shut_down(std::uint8_t reason = daemon::kShutdownSuspend) {
    xen.shutdown(1, reason);
    lifecycle().rescan();
  }
  void introduce_again() { ASSERT_TRUE(lifecycle().introduce(1, 0, store_port(1))); }
  void expect_session_preserved() {
    EXPECT_NE(load_word(guest(1), protocol::kRingReqCons), 0U);
    EXPECT_EQ(watch(), "EEXIST");
    EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), tx_), "OK");
    EXPECT_FALSE(run->domains.find(1)->shutdown_seen);
  }
  void expect_reset() {
    introduce_again();
    EXPECT_EQ(load_word(guest(1), protocol::kRingReqCons), 0U);
    guest(1).clear_buffer();
    EXPECT_EQ(watch(), "OK");
  }

 private:
  std::uint32_t tx_ = 0;
};

TEST_F(CancelledSuspend, F3_PreservesSessionOnFirstIntroduceOnly) {
  shut_down();
  xen.resume(1);
  introduce_again();
  expect_session_preserved();
  expect_reset();
}

TEST_F(CancelledSuspend, F3_PreservesSessionIfScanRunsFirst) {
  shut_down();
  xen.resume(1);
  lifecycle().rescan();
  introduce_again();
  expect_session_preserved();
}

TEST_F(CancelledSuspend, F3_PreservesSessionAcrossRestart) {
  shut_down();
  crash();
  xen.resume(1);
  start();
  lifecycle().rescan();
  introduce_again();
  expect_session_preserved();
}

TEST_F(CancelledSuspend, F3_PreservesSessionOfWaitingRing) {
  shut_down();
  hide_page();
  restart();
  xen.resume(1);
  show_page();
  introduce_again();
  advance(1);
  expect_session_preserved();
}

TEST_F(CancelledSuspend, F3_OtherShutdownReasonsResetRing) {
  shut_down(kCrash);
  xen.resume(1);
  expect_reset();
}

TEST_F(CancelledSuspend, F3_ResetsRingOfDomainThatIsStillSuspended) {
  shut_down();
  expect_reset();
}

TEST_F(CancelledSuspend, F3_ClosedChannelResetsRing) {
  shut_down();
  xen.soft_reset(1);
  xen.at(1).channels[store_port(1)] = 0;
  expect_reset();
}

TEST_F(CancelledSuspend, A18_ReenablesDisabledRing) {
  run->server.disable_ring(*connection(1));
  shut_down();
  xen.resume(1);
  expect_reset();
}

TEST_F(Identity, ResumeDoesNotAnnounceTheShutdownOfADyingDomain) {
  xen.shutdown(1, kSoftReset);
  lifecycle().rescan();
  xen.resume(1);
  xen.shutdown(1, kCrash);
  xen.destroy_domain(1);
  ASSERT_TRUE(run->server.introduced().resume(1));
  EXPECT_FALSE(run->domains.find(1)->shutdown_seen);
}

TEST_F(Identity, OnlyAMissingPortShowsThatAnUnusedRingWasReplaced) {
  create(3);
  daemon::Rings& rings = run->rings;
  for (const int code : {EINVAL, ESRCH, ENOENT, ENOSPC, ENOMEM}) {
    xen.bind_errno = code;
    EXPECT_EQ(rings.was_replaced(3, store_port(3)), code != ENOSPC && code != ENOMEM) << code;
  }
}

}  // namespace
}  // namespace vxs::test
