#include "protocol/error.hh"

#include <array>
#include <cerrno>
#include <cstddef>

namespace vxs::protocol {

namespace {

struct Row {
  ErrorCode error;
  std::string_view name;
  int host_errno;
};

// Listed in enumerator order, so that error_name() can index the table directly.
constexpr std::array<Row, 16> kRows{{
    {ErrorCode::kInval, "EINVAL", EINVAL},
    {ErrorCode::kAcces, "EACCES", EACCES},
    {ErrorCode::kExist, "EEXIST", EEXIST},
    {ErrorCode::kIsdir, "EISDIR", EISDIR},
    {ErrorCode::kNoent, "ENOENT", ENOENT},
    {ErrorCode::kNomem, "ENOMEM", ENOMEM},
    {ErrorCode::kNospc, "ENOSPC", ENOSPC},
    {ErrorCode::kIo, "EIO", EIO},
    {ErrorCode::kNotempty, "ENOTEMPTY", ENOTEMPTY},
    {ErrorCode::kNosys, "ENOSYS", ENOSYS},
    {ErrorCode::kRofs, "EROFS", EROFS},
    {ErrorCode::kBusy, "EBUSY", EBUSY},
    {ErrorCode::kAgain, "EAGAIN", EAGAIN},
    {ErrorCode::kIsconn, "EISCONN", EISCONN},
    {ErrorCode::k2big, "E2BIG", E2BIG},
    {ErrorCode::kPerm, "EPERM", EPERM},
}};

constexpr bool rows_are_in_enum_order() {
  for (std::size_t i = 0; i < kRows.size(); ++i) {
    if (static_cast<std::size_t>(kRows[i].error) != i) return false;
  }
  return true;
}
static_assert(rows_are_in_enum_order());

}  // namespace

std::string_view error_name(ErrorCode error) noexcept {
  const auto index = static_cast<std::size_t>(error);
  return index < kRows.size() ? kRows[index].name : kRows[0].name;
}

ErrorCode error_from_errno(int host_errno) noexcept {
  for (const Row& row : kRows) {
    if (row.host_errno == host_errno) return row.error;
  }
  return ErrorCode::kInval;
}

}  // namespace vxs::protocol
