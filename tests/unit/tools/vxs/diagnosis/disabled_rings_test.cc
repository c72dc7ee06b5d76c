// Tests the diagnosis of domains whose rings the daemon has disabled.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

namespace vxs::diagnosis {
namespace {

using testing::Contains;
using testing::HasSubstr;

TEST(DisabledRings, GuestHasFailedUntilItReconnects) {
  Scenario s;
  EXPECT_EQ(s.run().event("refused RING E2BIG").result(), "failed ring_disabled");
  EXPECT_THAT(s.text(), HasSubstr("over 4096 bytes"));
  EXPECT_EQ(s.event("refused RING EISCONN").result(), "healthy");
  EXPECT_THAT(s.diagnose().notes, Contains(HasSubstr("and then reconnected")));
}

TEST(DisabledRings, AffectsEveryDevice) {
  Scenario s;
  Diagnosis diagnosis = s.run().event("refused RING E2BIG").diagnose();
  diagnosis.restrict_to({"vif0"});
  EXPECT_THAT(diagnosis.summary(), HasSubstr("cannot use Xenstore"));
}

TEST(DisabledRings, RingThatOnlyTheDaemonReportsIsAFailure) {
  Scenario s;
  Diagnosis diagnosis = s.run().diagnose();
  diagnosis.vm.anchors[diagnosis.vm.domid].exists_now = true;
  diagnosis.add_unrecorded_rings({99});
  EXPECT_EQ(diagnosis.verdict(), Verdict::kHealthy);
  diagnosis.add_unrecorded_rings({diagnosis.vm.domid});
  EXPECT_EQ(diagnosis.verdict(), Verdict::kFailed);
}

TEST(DisabledRings, OutranksTheSilenceThatItCauses) {
  Scenario s;
  s.run().event("refused RING EINVAL").by(kXl).write("control/shutdown", "poweroff").after(600);
  EXPECT_EQ(s.result(), "failed ring_disabled");
  EXPECT_THAT(s.diagnose().findings.at(1).message, HasSubstr("ring disabled"));
  EXPECT_EQ(s.destroy().result(), "failed ring_disabled");
}

TEST(DisabledRings, StateIsUnknownAfterAGapUntilTheGuestWrites) {
  Scenario s;
  EXPECT_EQ(s.run().event("refused RING EIO").gap(60).result(), "unknown ring_disabled");
  EXPECT_EQ(s.frontend_state("4").result(), "healthy");
}

TEST(DisabledRings, OmissionMayHideARepetitionButNotAReconnection) {
  const std::string omission = "refused OMITTED /local/domain/5/** unknown";
  Scenario s;
  EXPECT_EQ(s.run().event("refused RING EIO").event(omission).result(), "failed ring_disabled");
  s.event("refused RING EISCONN").event("refused OMITTED /local/domain/5/data/** unknown");
  EXPECT_EQ(s.result(), "healthy");
  EXPECT_EQ(s.event(omission).result(), "unknown ring_disabled");
}

TEST(DisabledRings, DriverDomainIsANoteUntilADeviceNeedsIt) {
  Scenario s;
  EXPECT_EQ(s.use_driver_domain().run().event("refused RING EIO", 1).result(), "healthy");
  EXPECT_THAT(s.diagnose().notes, Contains(HasSubstr("netvm (dom1) had its ring disabled")));
  EXPECT_THAT(s.add_vif(1).after(600).text(), HasSubstr("netvm (dom1) had its ring disabled"));
}

}  // namespace
}  // namespace vxs::diagnosis
