// Tests error names and their mapping from errno values.
//
// IDs such as B0 in test names refer to docs/internals/conformance.md.

#include "protocol/error.hh"

#include <gtest/gtest.h>

#include <cerrno>
#include <cstring>
#include <set>
#include <string>

namespace vxs::protocol {
namespace {

constexpr ErrorCode kAllErrors[] = {
    ErrorCode::kInval,    ErrorCode::kAcces,  ErrorCode::kExist, ErrorCode::kIsdir,
    ErrorCode::kNoent,    ErrorCode::kNomem,  ErrorCode::kNospc, ErrorCode::kIo,
    ErrorCode::kNotempty, ErrorCode::kNosys,  ErrorCode::kRofs,  ErrorCode::kBusy,
    ErrorCode::kAgain,    ErrorCode::kIsconn, ErrorCode::k2big,  ErrorCode::kPerm};

TEST(ErrorCode, B0_4_NamesMatchXsWireHeader) {
  const std::set<std::string_view> expected{
      "EINVAL", "EACCES",    "EEXIST", "EISDIR", "ENOENT", "ENOMEM", "ENOSPC",  "EIO",
      "EAGAIN", "ENOTEMPTY", "ENOSYS", "EROFS",  "EBUSY",  "E2BIG",  "EISCONN", "EPERM"};
  std::set<std::string_view> names;
  for (const ErrorCode error : kAllErrors) names.insert(error_name(error));
  EXPECT_EQ(names, expected);
}

TEST(ErrorCode, B0_4_MapsErrnoToErrorWithSameName) {
  const std::pair<int, ErrorCode> rows[] = {
      {EINVAL, ErrorCode::kInval},       {EACCES, ErrorCode::kAcces}, {EEXIST, ErrorCode::kExist},
      {EISDIR, ErrorCode::kIsdir},       {ENOENT, ErrorCode::kNoent}, {ENOMEM, ErrorCode::kNomem},
      {ENOSPC, ErrorCode::kNospc},       {EIO, ErrorCode::kIo},       {EAGAIN, ErrorCode::kAgain},
      {ENOTEMPTY, ErrorCode::kNotempty}, {ENOSYS, ErrorCode::kNosys}, {EROFS, ErrorCode::kRofs},
      {EBUSY, ErrorCode::kBusy},         {E2BIG, ErrorCode::k2big},   {EISCONN, ErrorCode::kIsconn},
      {EPERM, ErrorCode::kPerm}};
  for (const auto& [errno_value, error] : rows) {
    EXPECT_EQ(error_from_errno(errno_value), error) << std::strerror(errno_value);
    EXPECT_EQ(error_name(error), strerrorname_np(errno_value));
  }
}

TEST(ErrorCode, B0_4_OtherErrnosBecomeEinval) {
  for (const int errno_value : {EBADF, ESRCH, EDQUOT, ENOTSUP, 0, -1, 100000}) {
    EXPECT_EQ(error_from_errno(errno_value), ErrorCode::kInval) << errno_value;
  }
}

TEST(ErrorCode, B0_4_OtherValuesAreNamedEinval) {
  for (std::size_t value = std::size(kAllErrors); value <= 0xFF; ++value)
    EXPECT_EQ(error_name(static_cast<ErrorCode>(value)), "EINVAL") << value;
}

}  // namespace
}  // namespace vxs::protocol
