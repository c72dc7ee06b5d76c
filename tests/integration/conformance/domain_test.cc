// Tests for domain management requests (B14 to B23), using a daemon that runs without Xen. IDs in
// test names refer to docs/internals/conformance.md.
#include "tests/integration/conformance/fixture.hh"

namespace vxs::conformance {
namespace {

using namespace std::string_literals;

class Domain : public Conformance {
 protected:
  Client client_ = connect();
};

TEST_F(Domain, B14_F2_IntroduceIsEinvalWhenMappingFails) {
  EXPECT_EQ(client_.request(kIntroduce, {"5", "1", "1"}), "!EINVAL");
  EXPECT_TRUE(eventually([] { return logged("cannot introduce dom5"); }))
      << "the cause must be logged";
  EXPECT_EQ(client_.request(kIsDomainIntroduced, {"5"}), "F\0"s);
}

TEST_F(Domain, B14_L17_L18_IntroduceChecksItsArguments) {
  for (const auto& payload :
       {""s, "5\0"s, "5\0001\0"s, "5\0001\0001"s, "x\0001\0001\0"s, "65536\0001\0001\0"s,
        "-1\0001\0001\0"s, "\0001\0001\0"s, "5\0001\0000\0"s, "5\0001\0x\0"s}) {
    EXPECT_EQ(client_.request(kIntroduce, payload), "!EINVAL");
  }
  EXPECT_EQ(client_.request(kIntroduce, {"5", "1", "1", "reserved"}), "!EINVAL")
      << "no ring to map";
}

TEST_F(Domain, B14_F5_RejectsReintroductionOfDom0) {
  EXPECT_EQ(client_.request(kIntroduce, {"0", "1", "1"}), "!EINVAL");
  EXPECT_EQ(client_.request(kIsDomainIntroduced, {"0"}), "T\0"s);
}

TEST_F(Domain, B15_F12_L16_ReleaseAndResume) {
  for (const Type type : {kRelease, kResume}) {
    EXPECT_EQ(client_.request(type, {"x"}), "!EINVAL") << type_name(type);
    EXPECT_EQ(client_.request(type, {"65536"}), "!EINVAL") << type_name(type);
    EXPECT_EQ(client_.request(type, {""}), "!EINVAL") << type_name(type);
    EXPECT_EQ(client_.request(type, {"0"}), "!EINVAL") << type_name(type) << ": the store domain";
    EXPECT_EQ(client_.request(type, {"5"}), "!ENOENT") << type_name(type);
  }
  EXPECT_EQ(client_.list("/tool"), "xenstored");
}

TEST_F(Domain, B16_SetTargetRequiresTwoIntroducedDomains) {
  for (const auto& payload : {""s, "5\0"s, "5\0006"s, "x\0006\0"s, "5\0x\0"s, "70000\0006\0"s}) {
    EXPECT_EQ(client_.request(kSetTarget, payload), "!EINVAL");
  }
  EXPECT_EQ(client_.request(kSetTarget, {"5", "6"}), "!ENOENT");
  EXPECT_EQ(client_.request(kSetTarget, {"0", "6"}), "!ENOENT");
}

TEST_F(Domain, B17_IsDomainIntroduced) {
  EXPECT_EQ(client_.request(kIsDomainIntroduced, {"0"}), "T\0"s);
  EXPECT_EQ(client_.request(kIsDomainIntroduced, {"32752"}), "T\0"s) << "DOMID_SELF";
  EXPECT_EQ(client_.request(kIsDomainIntroduced, {"5"}), "F\0"s) << "exists, not introduced";
  EXPECT_EQ(client_.request(kIsDomainIntroduced, {"40000"}), "F\0"s);
  for (const char* bad : {"x", "", "65536", "-1", "5x"}) {
    EXPECT_EQ(client_.request(kIsDomainIntroduced, {bad}), "!EINVAL") << bad;
  }
}

TEST_F(Domain, B18_L18_GetDomainPath) {
  EXPECT_EQ(client_.request(kGetDomainPath, {"7"}), "/local/domain/7\0"s);
  EXPECT_EQ(client_.request(kGetDomainPath, {"0007"}), "/local/domain/7\0"s);
  EXPECT_EQ(client_.request(kGetDomainPath, {"65535"}), "/local/domain/65535\0"s);
  EXPECT_EQ(client_.request(kGetDomainPath, {""}), "/local/domain/0\0"s);
  for (const char* bad : {"x", "7x", "-7", "65536", "99999999999999999999"}) {
    EXPECT_EQ(client_.request(kGetDomainPath, {bad}), "!EINVAL") << bad;
  }
}

TEST_F(Domain, B19_A19_FeatureMaskIs14ForSocketsAnd15ForDomains) {
  EXPECT_EQ(client_.request(kGetFeature, ""), "14\0"s);
  EXPECT_EQ(client_.request(kGetFeature, {"5"}), "15\0"s);
}

TEST_F(Domain, B19_GetFeatureArguments) {
  EXPECT_EQ(client_.request(kGetFeature, {"5", "6"}), "!EINVAL");
  EXPECT_EQ(client_.request(kGetFeature, {"x"}), "!EINVAL");
  EXPECT_EQ(client_.request(kGetFeature, {"40000"}), "!ENOENT");
  EXPECT_NE(client_.request(kGetFeature, {""}), "!EINVAL") << "a lone NUL is domain 0";
}

TEST_F(Domain, B20_SetFeatureChecksInOrder) {
  EXPECT_EQ(client_.request(kSetFeature, {"5"}), "!EINVAL");
  EXPECT_EQ(client_.request(kSetFeature, {"5", "1", "1"}), "!EINVAL");
  EXPECT_EQ(client_.request(kSetFeature, {"40000", "1024"}), "!ENOENT");
  EXPECT_EQ(client_.request(kSetFeature, {"0", "1024"}), "!EBUSY");
  EXPECT_EQ(client_.request(kSetFeature, {"5", "1024"}), "!EINVAL");
  EXPECT_EQ(client_.request(kSetFeature, {"6", "4"}), kOk);
  EXPECT_EQ(client_.request(kGetFeature, {"6"}), "4\0"s);
}

TEST_F(Domain, B21_L9_GetQuotaReturnsNamesAndGlobalAndDomainValues) {
  EXPECT_EQ(client_.request(kGetQuota, ""),
            "nodes watches outstanding memory transactions transaction-nodes node-permissions "
            "path-max node-size transaction-requests soft-memory\0"s);
  EXPECT_EQ(client_.request(kGetQuota, {"watches"}), "512\0"s);
  EXPECT_EQ(client_.request(kGetQuota, {"5", "watches"}), "512\0"s);
  EXPECT_EQ(client_.request(kGetQuota, {"permissions"}), "5\0"s) << "alias of node-permissions";
  EXPECT_EQ(client_.request(kGetQuota, {"node-permissions"}), "5\0"s);
  EXPECT_EQ(client_.request(kGetQuota, {"5", "nodes", "x"}), "!EINVAL");
  EXPECT_EQ(client_.request(kGetQuota, {"unknown"}), "!EINVAL");
  EXPECT_EQ(client_.request(kGetQuota, {"5", "unknown"}), "!EINVAL");
  EXPECT_EQ(client_.request(kGetQuota, {"40000", "nodes"}), "!ENOENT");
}

TEST_F(Domain, G1_ReportsDefaultQuotas) {
  const std::vector<std::pair<const char*, const char*>> table = {
      {"nodes", "8192"},         {"watches", "512"},     {"outstanding", "20"},
      {"memory", "8388608"},     {"transactions", "64"}, {"transaction-nodes", "1024"},
      {"node-permissions", "5"}, {"path-max", "2048"},   {"node-size", "2048"},
      {"soft-memory", "6291456"}};
  for (const auto& [name, value] : table) {
    EXPECT_EQ(client_.request(kGetQuota, {"9", name}), zstrings({value})) << name;
  }
}

TEST_F(Domain, B22_G8_GlobalQuotaAppliesOnlyToNewDomains) {
  ASSERT_EQ(client_.request(kGetQuota, {"51", "watches"}), "512\0"s);
  ASSERT_EQ(client_.request(kSetQuota, {"watches", "200"}), kOk);
  EXPECT_EQ(client_.request(kGetQuota, {"51", "watches"}), "512\0"s);
  EXPECT_EQ(client_.request(kGetQuota, {"52", "watches"}), "200\0"s);
  ASSERT_EQ(client_.request(kSetQuota, {"51", "watches", "0"}), kOk);
  EXPECT_EQ(client_.request(kGetQuota, {"51", "watches"}), "0\0"s);
  EXPECT_EQ(client_.request(kSetQuota, {"soft-memory", "1000000"}), kOk);
  EXPECT_EQ(client_.request(kSetQuota, {"watches", "512"}), kOk);
  EXPECT_EQ(client_.request(kSetQuota, {"soft-memory", "6291456"}), kOk);
}

TEST_F(Domain, B22_BadArgumentsAreEinvalAndUnknownDomainsEnoent) {
  for (const auto& strings :
       {zstrings({"watches"}), zstrings({"1", "2", "3", "4"}), zstrings({"watches", "x"}),
        zstrings({"watches", "-1"}), zstrings({"unknown", "1"}), zstrings({"5", "unknown", "1"}),
        zstrings({"watches", "99999999999"})}) {
    EXPECT_EQ(client_.request(kSetQuota, strings), "!EINVAL");
  }
  EXPECT_EQ(client_.request(kSetQuota, {"40000", "watches", "1"}), "!ENOENT");
  EXPECT_EQ(client_.request(kGetQuota, {"watches"}), "512\0"s);
}

TEST_F(Domain, F1_SettingsAreAcceptedBeforeIntroduction) {
  EXPECT_EQ(client_.request(kSetQuota, {"61", "nodes", "7"}), kOk);
  EXPECT_EQ(client_.request(kSetFeature, {"61", "2"}), kOk);
  EXPECT_EQ(client_.request(kIsDomainIntroduced, {"61"}), "F\0"s);
  EXPECT_THAT(client_.control({"quota", "61"}),
              HasSubstr("nodes            :        0 (max        0)"));
}

TEST_F(Domain, K12_K8_DeviceTreesWorkBeforeIntroduction) {
  ASSERT_EQ(client_.write("/local/domain/71/device/vif/0/state", "1"), kOk);
  ASSERT_EQ(client_.set_perms("/local/domain/71/device/vif/0", "n71 r0"), kOk);
  ASSERT_EQ(client_.write("/local/domain/0/backend/vif/71/0/state", "2"), kOk);
  ASSERT_EQ(client_.set_perms("/local/domain/0/backend/vif/71/0", "n0 r71"), kOk);
  ASSERT_EQ(client_.watch("/local/domain/71/device/vif/0/state", "fe"), kOk);
  for (const char* state : {"2", "3", "4", "5", "6"}) {
    ASSERT_EQ(client_.write("/local/domain/71/device/vif/0/state", state), kOk);
    EXPECT_THAT(client_.take_event_paths(), ElementsAre("/local/domain/71/device/vif/0/state"));
  }
}

}  // namespace
}  // namespace vxs::conformance
