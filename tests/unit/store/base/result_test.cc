#include "store/base/result.hh"

#include <gtest/gtest.h>

#include <cerrno>
#include <memory>
#include <string>

#include "store/base/error_text.hh"

namespace vxs {
namespace {

TEST(Result, KindAndHintReachAnotherProcess) {
  using enum Error::Kind;
  for (const Error::Kind kind : {kIo, kDamaged, kNotFound, kInvalid, kRejected}) {
    for (const char* hint : {"", "try again"}) {
      const Error error = decode_error(encode_error({kind, 0, "[invalid] a\nb", hint}));
      EXPECT_EQ(error.kind, kind);
      EXPECT_EQ(error.message, "[invalid] a\nb");
      EXPECT_EQ(error.hint, hint);
    }
  }
  EXPECT_EQ(encode_error(rejected("full", "wait").value()), "[rejected] full\nhint: wait");
}

TEST(Result, ErrorOfAnotherVersionKeepsItsText) {
  for (const char* text : {"invalid pin name", "[future] failure"}) {
    const Error error = decode_error(text);
    EXPECT_EQ(error.kind, Error::Kind::kIo);
    EXPECT_EQ(error.message, text);
  }
}

TEST(Result, OsErrorKeepsErrnoAndDescribesIt) {
  const Error error = os_error("cannot open", "/a", ENOENT).value();
  EXPECT_EQ(error.kind, Error::Kind::kIo);
  EXPECT_EQ(error.code, ENOENT);
  EXPECT_EQ(error.message, "cannot open /a: No such file or directory");
  EXPECT_EQ(os_error("cannot fork", EPERM).value().message, "cannot fork: Operation not permitted");
}

TEST(Result, FactoriesSetTheirKind) {
  EXPECT_EQ(io_error("m", EIO).value().kind, Error::Kind::kIo);
  EXPECT_EQ(io_error("m", EIO).value().code, EIO);
  EXPECT_EQ(damaged("m").value().kind, Error::Kind::kDamaged);
  EXPECT_EQ(not_found("m").value().kind, Error::Kind::kNotFound);
  EXPECT_EQ(invalid("m").value().kind, Error::Kind::kInvalid);
  EXPECT_EQ(rejected("m").value().kind, Error::Kind::kRejected);
  EXPECT_EQ(rejected("m").value().message, "m");
}

TEST(VxsTry, ReturnsFirstErrorAndEvaluatesEachStepOnce) {
  int steps = 0;
  const auto step = [&](bool succeeds) -> Result<void> {
    ++steps;
    if (!succeeds) return not_found("missing");
    return {};
  };
  const auto result = [&]() -> Result<std::string> {
    VXS_TRY(step(true));
    VXS_TRY(step(false));
    VXS_TRY(step(true));
    return "done";
  }();
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().kind, Error::Kind::kNotFound);
  EXPECT_EQ(result.error().message, "missing");
  EXPECT_EQ(steps, 2);
}

TEST(VxsTry, MovesValueOutOfTemporary) {
  const auto result = []() -> Result<int> {
    const auto pointer = VXS_TRY(Result<std::unique_ptr<int>>(std::make_unique<int>(7)));
    return *pointer;
  }();
  EXPECT_EQ(result.value(), 7);
}

TEST(VxsTry, LeavesNamedResultIntact) {
  const auto forward = [](Result<std::string>& source) -> Result<std::string> {
    std::string value = VXS_TRY(source);
    return value;
  };
  Result<std::string> success = "value";
  Result<std::string> failure = invalid("error");
  EXPECT_EQ(forward(success).value(), "value");
  EXPECT_EQ(forward(failure).error().message, "error");
  EXPECT_EQ(*success, "value");
  EXPECT_EQ(failure.error().message, "error");
}

TEST(VxsTry, WorksWithOtherErrorTypes) {
  const auto result = []() -> Result<void, int> {
    VXS_TRY(Result<char, int>(tl::unexpected(EINVAL)));
    return {};
  }();
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error(), EINVAL);
}

}  // namespace
}  // namespace vxs
