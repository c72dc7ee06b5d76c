// Tests for INTRODUCE, RELEASE, RESUME, SET_TARGET and the feature requests (B14..B20, F1..F6).
//
// IDs such as A24 in test names refer to docs/internals/conformance.md.
#include "tests/unit/daemon/server/lifecycle/lifecycle_fixture.hh"

namespace vxs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class Introduce : public LifecycleTest {};

TEST_F(Introduce, A24_Dom0RingIsServedFromStartup) {
  ASSERT_TRUE(rings.rings.contains(0));
  EXPECT_TRUE(rings.rings.at(0).connection->caller().privileged);
  EXPECT_EQ(is_introduced(0), "T");
}

TEST_F(Introduce, F2_FirstIntroductionAttachesRingAndFiresEvent) {
  EXPECT_EQ(watch(*dom0, "@introduceDomain", "i"), "OK");
  hypervisor.create_domain(5, 1);
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(introduce(5, 9), "OK");
  EXPECT_THAT(rings.take_log(), ElementsAre("attach 5 9", "fresh 5"));
  EXPECT_THAT(take_events(*dom0), ElementsAre("@introduceDomain i"));
  EXPECT_EQ(is_introduced(5), "T");
  auto& guest = *rings.rings.at(5).connection;
  EXPECT_FALSE(guest.caller().privileged);
  EXPECT_NE(guest.caller().incarnation, 0U);
  EXPECT_EQ(call(guest, wire::kGetFeature, ""), "15");
}

TEST_F(Introduce, A23_RecordsPortFromRingPage) {
  hypervisor.create_domain(5, 1);
  rings.page_ports[5] = 44;
  EXPECT_EQ(introduce(5, 9), "OK");
  EXPECT_EQ(core->domains.find(5)->remote_port, 44U);
}

TEST_F(Introduce, B14_InvalidArgumentsReturnEinval) {
  hypervisor.create_domain(5, 1);
  EXPECT_EQ(call(*dom0, wire::kIntroduce, {"5", "1"}), "EINVAL");
  EXPECT_EQ(introduce(5, 0), "EINVAL");
  EXPECT_EQ(call(*dom0, wire::kIntroduce, {"99999", "1", "2"}), "EINVAL");
  EXPECT_EQ(call(*dom0, wire::kIntroduce, {"5", "1", "99999999999"}), "EINVAL");
  EXPECT_EQ(introduce(40000), "EINVAL");
  EXPECT_EQ(call(*dom0, wire::kIntroduce, {"5", "1", "2", "more"}), "OK");
}

TEST_F(Introduce, B14_MissingDomainPageOrPortReturnsEinvalWithoutSideEffects) {
  EXPECT_EQ(introduce(5), "EINVAL");
  hypervisor.create_domain(5, 1);
  rings.without_port.insert(5);
  EXPECT_EQ(introduce(5), "EINVAL");
  EXPECT_EQ(is_introduced(5), "F");
  hypervisor.domain_table[5].dying = true;
  rings.without_port.clear();
  EXPECT_EQ(introduce(5), "EINVAL");
}

TEST_F(Introduce, JournalErrorLeavesDomainUnintroduced) {
  hypervisor.create_domain(5, 1);
  journal.append_errno = ENOSPC;
  EXPECT_EQ(introduce(5), "ENOSPC");
  EXPECT_FALSE(rings.rings.contains(5));
  journal.append_errno = 0;
  EXPECT_EQ(introduce(5), "OK");
}

TEST_F(Introduce, F3_SecondIntroductionResetsSessionWithoutEvent) {
  auto& guest5 = guest(5);
  EXPECT_EQ(watch(*dom0, "@introduceDomain", "i"), "OK");
  EXPECT_EQ(watch(guest5, "/a", "t"), "OK");
  const auto tx = call(guest5, wire::kTransactionStart, {""});
  EXPECT_EQ(tx, "1");
  (void)rings.take_log();
  EXPECT_EQ(introduce(5, 8), "OK");
  EXPECT_THAT(rings.take_log(), ElementsAre("reintroduce 5 8"));
  EXPECT_THAT(take_events(*dom0), IsEmpty());
  EXPECT_EQ(rings.rings.at(5).connection, &guest5);
  EXPECT_EQ(server().branch_count(), 0U);
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  EXPECT_THAT(take_events(guest5), IsEmpty());
}

TEST_F(Introduce, A18_SecondIntroductionReenablesDisabledRing) {
  auto& guest5 = guest(5);
  server().disable_ring(guest5);
  EXPECT_EQ(is_introduced(5), "T");
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_TRUE(guest5.ready());
}

TEST_F(Introduce, F5_StoreDomainKeepsItsRing) {
  auto& dom0_ring = *rings.rings.at(0).connection;
  EXPECT_EQ(watch(dom0_ring, "/a", "t"), "OK");
  EXPECT_EQ(introduce(0, 7), "EINVAL");
  EXPECT_EQ(introduce(0, dom0_port), "OK");
  EXPECT_THAT(rings.take_log(), IsEmpty());
  EXPECT_EQ(write(*dom0, "/a", "1"), "OK");
  EXPECT_THAT(take_events(dom0_ring), ElementsAre("/a t"));
}

TEST_F(Introduce, F6_ReleaseRemovesDomainAndNotifiesOnlyOthers) {
  auto& guest5 = guest(5);
  auto& other = guest(6, 2);
  EXPECT_EQ(put("/local/domain/5", {"n5"}), "OK");
  EXPECT_EQ(watch(guest5, "/local/domain/5", "own"), "OK");
  EXPECT_EQ(watch(other, "@releaseDomain", "r"), "OK");
  EXPECT_EQ(watch(*dom0, "/local", "l"), "OK");
  (void)rings.take_log();
  EXPECT_EQ(release(5), "OK");
  EXPECT_THAT(rings.take_log(), ElementsAre("detach 5"));
  EXPECT_THAT(take_events(other), ElementsAre("@releaseDomain r"));
  EXPECT_THAT(take_events(*dom0), ElementsAre("/local/domain/5 l"));
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(release(5), "ENOENT");
  EXPECT_EQ(introduce(5), "OK");
}

TEST_F(Introduce, B15_ReleaseAndResumeRejectDom0AndUnknownDomains) {
  for (const auto type : {wire::kRelease, wire::kResume}) {
    EXPECT_EQ(call(*dom0, type, {"0"}), "EINVAL");
    EXPECT_EQ(call(*dom0, type, {"5"}), "ENOENT");
    EXPECT_EQ(call(*dom0, type, {"x"}), "EINVAL");
    EXPECT_EQ(call(*dom0, type, {"5", "6"}), "EINVAL");
  }
}

TEST_F(Introduce, F13_ResumeAllowsShutdownToBeAnnouncedAgain) {
  (void)guest(5);
  EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  hypervisor.domain_table[5].shutdown = true;
  scan();
  scan();
  EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r"));
  EXPECT_EQ(call(*dom0, wire::kResume, {"5"}), "OK");
  EXPECT_EQ(is_introduced(5), "T");
  scan();
  EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r"));
}

class Resumption : public Introduce {
 protected:
  static constexpr std::uint8_t kReboot = 1, kSuspend = 2, kCrash = 3, kSoftReset = 5;

  Resumption() {
    (void)guest(5);
    EXPECT_EQ(watch(*dom0, "@releaseDomain", "r"), "OK");
  }
  /// Shuts down dom5 and returns the number of watch events that this causes.
  std::size_t shut_down(std::uint8_t reason) {
    hypervisor.domain_table[5].shutdown = true;
    hypervisor.domain_table[5].shutdown_reason = reason;
    scan();
    return take_events(*dom0).size();
  }
  void resume_in_xen() { hypervisor.domain_table[5].shutdown = false; }
};

TEST_F(Resumption, F13_SecondIntroduceClearsShutdown) {
  for (const std::uint8_t reason : {kSoftReset, kSoftReset, kSuspend, kReboot}) {
    EXPECT_EQ(shut_down(reason), 1U);
    resume_in_xen();
    EXPECT_EQ(introduce(5), "OK");
    EXPECT_FALSE(core->domains.find(5)->shutdown_seen);
    EXPECT_THAT(take_events(*dom0), IsEmpty());
  }
}

TEST_F(Resumption, F13_ScanClearsShutdownOfRunningDomain) {
  EXPECT_EQ(shut_down(kSuspend), 1U);
  resume_in_xen();
  scan();
  EXPECT_THAT(take_events(*dom0), IsEmpty());
  EXPECT_EQ(shut_down(kSuspend), 1U);
}

TEST_F(Resumption, F13_CrashBeforeResumeOrIntroduceIsAnnouncedOnce) {
  for (const bool xenopsd : {false, true}) {
    EXPECT_EQ(shut_down(kSuspend), 1U);
    resume_in_xen();
    EXPECT_EQ(shut_down(kCrash), 0U);
    EXPECT_EQ(xenopsd ? introduce(5) : call(*dom0, wire::kResume, {"5"}), "OK");
    EXPECT_THAT(take_events(*dom0), ElementsAre("@releaseDomain r"));
    scan();
    EXPECT_THAT(take_events(*dom0), IsEmpty());
    resume_in_xen();
    scan();
  }
}

TEST_F(Resumption, F13_IntroducingShutDownDomainAnnouncesNothing) {
  EXPECT_EQ(shut_down(kCrash), 1U);
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(introduce(5), "OK");
    EXPECT_TRUE(core->domains.find(5)->shutdown_seen);
    scan();
  }
  EXPECT_THAT(take_events(*dom0), IsEmpty());
}

TEST_F(Introduce, B16_SetTargetGivesStubDomainRightsOfTarget) {
  auto& stub = guest(7);
  (void)guest(5, 2);
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  EXPECT_EQ(read(stub, "/mine"), "EACCES");
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7", "5"}), "OK");
  EXPECT_EQ(read(stub, "/mine"), "v");
  EXPECT_EQ(set_perms(stub, "/mine", {"n5", "r9"}), "OK");  // C12
  EXPECT_EQ(write(stub, "/mine/below", "x"), "OK");
  EXPECT_EQ(get_perms("/mine/below"), "n7 r9");
}

TEST_F(Introduce, B16_SetTargetRequiresTwoIntroducedGuests) {
  (void)guest(7);
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7", "5"}), "ENOENT");
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"5", "7"}), "ENOENT");
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7", "0"}), "EINVAL");
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"0", "7"}), "EINVAL");
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7"}), "EINVAL");
}

TEST_F(Introduce, F11_TargetDoesNotCarryOverToReusedDomid) {
  auto& stub = guest(7);
  (void)guest(5, 2);
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7", "5"}), "OK");
  destroy_domain(5);
  (void)guest(5, 3);
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  EXPECT_EQ(read(stub, "/mine"), "EACCES");
  EXPECT_EQ(core->domains.find(7)->target, kDomIdInvalid);
}

TEST_F(Introduce, F11_OpenTransactionLosesRightsOfDestroyedTarget) {
  auto& stub = guest(7);
  (void)guest(5, 2);
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7", "5"}), "OK");
  EXPECT_EQ(put("/channel", {"n0", "b5"}), "OK");
  EXPECT_EQ(call(stub, wire::kTransactionStart, {""}), "1");
  EXPECT_EQ(call(stub, wire::kWrite, {"/channel", "early"}, 1), "OK");
  destroy_domain(5);
  EXPECT_EQ(call(stub, wire::kRead, {"/channel"}, 1), "EACCES");
  EXPECT_EQ(call(stub, wire::kTransactionEnd, {"T"}, 1), "EAGAIN");
  EXPECT_EQ(read(*dom0, "/channel"), "v");
}

TEST_F(Introduce, F11_StubDomainLosesRightsBeforeCleanUpEnds) {
  auto& stub = guest(7);
  (void)guest(5, 2);
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7", "5"}), "OK");
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  journal.append_errno = ENOSPC;
  destroy_domain(5);
  EXPECT_EQ(read(*dom0, "/mine"), "v");
  EXPECT_EQ(read(stub, "/mine"), "EACCES");
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7", "5"}), "ENOENT");
}

TEST_F(Introduce, F9_TransactionCannotGiveNodeToDestroyedDomain) {
  (void)guest(5);
  EXPECT_EQ(put("/device", {"n0"}), "OK");
  EXPECT_EQ(call(*dom0, wire::kTransactionStart, {""}), "1");
  EXPECT_EQ(call(*dom0, wire::kSetPerms, {"/device", "n5"}, 1), "OK");
  destroy_domain(5);
  EXPECT_EQ(call(*dom0, wire::kTransactionEnd, {"T"}, 1), "EAGAIN");
  EXPECT_EQ(call(*dom0, wire::kTransactionStart, {""}), "2");
  EXPECT_EQ(call(*dom0, wire::kSetPerms, {"/device", "n5"}, 2), "ENOENT");
  EXPECT_EQ(call(*dom0, wire::kTransactionEnd, {"T"}, 2), "OK");
  EXPECT_EQ(get_perms("/device"), "n0");
}

TEST_F(Introduce, J4_HandlesStubDomainAndTargetDestroyedTogether) {
  (void)guest(7);
  (void)guest(5, 2);
  EXPECT_EQ(call(*dom0, wire::kSetTarget, {"7", "5"}), "OK");
  hypervisor.domain_table.erase(5);
  hypervisor.domain_table.erase(7);
  scan();
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(is_introduced(7), "F");
  EXPECT_EQ(rings.rings.size(), 1U);
}

TEST_F(Introduce, B19_B20_FeaturesApplyToDomainIntroducedLater) {
  hypervisor.create_domain(5, 1);
  EXPECT_EQ(call(*dom0, wire::kSetFeature, {"6", "0"}), "ENOENT");
  EXPECT_EQ(call(*dom0, wire::kGetFeature, {"6"}), "ENOENT");
  EXPECT_EQ(call(*dom0, wire::kSetFeature, {"5", "2"}), "OK");
  EXPECT_EQ(call(*dom0, wire::kGetFeature, {"5"}), "2");
  auto& guest5 = guest(5);
  EXPECT_EQ(call(*dom0, wire::kSetFeature, {"5", "15"}), "EBUSY");
  EXPECT_EQ(call(guest5, wire::kGetFeature, ""), "2");
  EXPECT_EQ(call(guest5, wire::kWatch, {"/a", "t", "1"}), "EINVAL");
  destroy_domain(5);
  hypervisor.create_domain(5, 2);
  EXPECT_EQ(call(*dom0, wire::kGetFeature, {"5"}), "15");
}

TEST_F(Introduce, B23_IntroduceInTransactionTakesEffectImmediately) {
  hypervisor.create_domain(5, 1);
  const auto tx =
      static_cast<std::uint32_t>(std::stoul(call(*dom0, wire::kTransactionStart, {""})));
  EXPECT_EQ(call(*dom0, wire::kIntroduce, {"5", "1", "3"}, tx), "OK");
  EXPECT_EQ(is_introduced(5), "T");
  EXPECT_EQ(call(*dom0, wire::kTransactionEnd, {"F"}, tx), "OK");
  EXPECT_EQ(is_introduced(5), "T");
}

TEST_F(Introduce, C13_J7_PermissionsBindToInstanceThatExistsWhenSet) {
  hypervisor.create_domain(5, 1);
  EXPECT_EQ(put("/a", {"n0", "r5"}), "OK");  // before INTRODUCE, as libxl does
  auto& guest5 = guest(5);
  EXPECT_EQ(read(guest5, "/a"), "v");
}

TEST_F(Introduce, B8_4_J17_EntriesForUnknownDomainsStayStale) {
  EXPECT_EQ(put("/a", {"n0", "r5"}), "OK");
  EXPECT_EQ(put("/b", {"n5"}), "ENOENT");
  auto& guest5 = guest(5);
  EXPECT_EQ(read(guest5, "/a"), "EACCES");
  EXPECT_EQ(get_perms("/a"), "n0 r5");
  EXPECT_EQ(set_perms(*dom0, "/a", {"n0", "r5"}), "OK");
  EXPECT_EQ(read(guest5, "/a"), "v");
}

TEST_F(Introduce, C13_PermissionsSetAfterUndetectedDomidReuseBindToNewInstance) {
  hypervisor.create_domain(5, 1);  // not introduced: a mapped ring would prevent domid reuse
  EXPECT_EQ(put("/old", {"n5"}), "OK");
  hypervisor.create_domain(5, 2);  // the daemon has not scanned yet
  EXPECT_EQ(put("/new", {"n0", "r5"}), "OK");
  EXPECT_EQ(read(*dom0, "/old"), "ENOENT");
  EXPECT_EQ(is_introduced(5), "F");
  EXPECT_EQ(introduce(5), "OK");
  EXPECT_EQ(read(*rings.rings.at(5).connection, "/new"), "v");
}

TEST_F(Introduce, HypervisorErrorIsTreatedAsMissingDomain) {
  hypervisor.create_domain(5, 1);
  hypervisor.query_errno = EIO;
  EXPECT_EQ(put("/b", {"n5"}), "ENOENT");
  EXPECT_EQ(introduce(5), "EINVAL");
}

// Regression test: a warning was logged for every permission entry of every request, at a rate that
// the guest controlled.
TEST_F(Introduce, Bug_SetPermsDoesNotFloodLogOnHypervisorErrors) {
  auto& guest5 = guest(5);
  EXPECT_EQ(put("/mine", {"n5"}), "OK");
  hypervisor.query_errno = EBUSY;
  core->observer.warnings.clear();
  for (int i = 0; i < 20; ++i) {
    EXPECT_EQ(set_perms(guest5, "/mine", {"n5", "r100", "r101", "r" + std::to_string(200 + i)}),
              "OK");
  }
  EXPECT_EQ(core->observer.warnings.size(), 1U);
  core->clock.now_us += 10'000'000;
  EXPECT_EQ(set_perms(guest5, "/mine", {"n5", "r100"}), "OK");
  ASSERT_EQ(core->observer.warnings.size(), 2U);
  EXPECT_THAT(core->observer.warnings.back(), testing::HasSubstr("59 similar messages suppressed"));
}

// Regression test: the entry was marked as stale, but still gave every domain access.
TEST_F(Introduce, Bug_DomidAnyGrantsNothingWithoutTheFeature) {
  hypervisor.create_domain(6, 1);
  ASSERT_EQ(call(*dom0, wire::kSetFeature, {"6", "0"}), "OK");
  ASSERT_EQ(introduce(6), "OK");
  auto& reader = guest(5);
  ASSERT_EQ(put("/a", {"n6"}), "OK");
  const std::string any = "r" + std::to_string(kDomIdAny);
  ASSERT_EQ(set_perms(*rings.rings.at(6).connection, "/a", {"n6", any}), "OK");
  EXPECT_EQ(read(reader, "/a"), "EACCES");
}

TEST_F(Introduce, B14_PortAndFrameAreRecordedOverTheirWholeRange) {
  hypervisor.create_domain(5, 1);
  for (const char* port : {"0", "4294967296"})
    EXPECT_EQ(call(*dom0, wire::kIntroduce, {"5", "1", port}), "EINVAL") << port;
  for (const std::uint32_t port : {0xFFFF'FFFFU, 1U}) {
    ASSERT_EQ(
        call(*dom0, wire::kIntroduce, {"5", std::to_string(port + 7ULL), std::to_string(port)}),
        "OK");
    const daemon::Domain& domain = *core->domains.find(5);
    EXPECT_EQ(std::pair(domain.gfn, domain.remote_port), std::pair(port + std::uint64_t{7}, port));
  }
}

TEST_F(Introduce, I9_ConfiguredQuotaReachesRunningGuestsWithoutAnOverride) {
  const daemon::Account& plain = *guest(5).account;
  const daemon::Account& overridden = *guest(6).account;
  ASSERT_EQ(call(*dom0, wire::kSetQuota, {"6", "nodes", "7"}), "OK");
  std::optional<bool> is_configured;
  journal.on_append = [&](const store::Record& record) {
    is_configured =
        std::get<store::QuotaSet>(std::get<store::StateRecord>(record).change).configured;
  };
  ASSERT_TRUE(server().quotas().configure_quota(config::Quota::kNodes, 9));
  EXPECT_EQ(is_configured, true);
  EXPECT_EQ(plain.limit(config::Quota::kNodes), 9U);
  EXPECT_EQ(overridden.limit(config::Quota::kNodes), 7U);
  EXPECT_EQ(call(*dom0, wire::kGetQuota, {"nodes"}), "9");
}

class IntroduceWithQuorum : public LifecycleTest {
 protected:
  IntroduceWithQuorum() : LifecycleTest(FakeJournal::Mode::kDeferred) {}
};

TEST_F(IntroduceWithQuorum, EveryReplyThatDependsOnDomainsOrQuotasWaitsForEarlierRecords) {
  for (DomId domid = 5; domid <= 7; ++domid) hypervisor.create_domain(domid, 1);
  daemon::Connection& writer = socket();
  const std::vector<std::tuple<std::uint32_t, std::string, std::string>> cases{
      {wire::kGetFeature, zstrings({"5"}), "15"},
      {wire::kSetFeature, zstrings({"5", "3"}), "OK"},
      {wire::kSetFeature, zstrings({"5", "16"}), "EINVAL"},
      {wire::kSetFeature, zstrings({"9", "3"}), "ENOENT"},
      {wire::kIntroduce, zstrings({"5", "1", "1"}), "OK"},
      {wire::kIntroduce, zstrings({"6", "1", "1"}), "OK"},
      {wire::kIntroduce, zstrings({"9", "1", "1"}), "EINVAL"},
      {wire::kSetFeature, zstrings({"5", "3"}), "EBUSY"},
      {wire::kIsDomainIntroduced, zstrings({"5"}), "T"},
      {wire::kSetTarget, zstrings({"5", "6"}), "OK"},
      {wire::kResume, zstrings({"5"}), "OK"},
      {wire::kSetQuota, zstrings({"7", "nodes", "8"}), "OK"},
      {wire::kSetQuota, zstrings({"9", "nodes", "8"}), "ENOENT"},
      {wire::kGetQuota, zstrings({"7", "nodes"}), "8"},
      {wire::kControl, zstrings({"quota", "set", "nodes", "9"}), "OK"},
      {wire::kRelease, zstrings({"5"}), "OK"},
      {wire::kResetWatches, "", "OK"},
      {wire::kTransactionStart, zstrings({""}), "1"}};
  for (const auto& [type, payload, reply] : cases) {
    ASSERT_EQ(write(writer, "/a", ""), "no reply");
    EXPECT_EQ(call(*dom0, type, std::string_view(payload)), "no reply") << type;
    make_durable();
    EXPECT_EQ(take_output(*dom0), Texts{reply}) << type;
  }
  ASSERT_EQ(write(writer, "/a", ""), "no reply");
  EXPECT_EQ(call(*dom0, wire::kControl, {"check"}), "OK") << "diagnostics work without a quorum";
}

}  // namespace
}  // namespace vxs::test
