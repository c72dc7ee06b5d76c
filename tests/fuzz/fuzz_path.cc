// Fuzzes path validation. The input is one byte of flags, the caller's domid (two bytes) and the
// path.
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

#include "protocol/path.hh"
#include "tests/fuzz/check.hh"
#include "tests/support/protocol/reference_path_rules.hh"

namespace {

using vxs::fuzz::check;
using vxs::fuzz::points_into;
using namespace vxs::protocol;

void check_canonical(std::string_view path) {
  std::string joined;
  std::size_t count = 0;
  for (const std::string_view name : PathComponents(path)) {
    check(!name.empty() && points_into(name, path),
          "components must be non-empty views of the path");
    if (!is_special(path) || count > 0) joined += '/';
    joined += name;
    ++count;
    if (joined.size() == path.size())
      check(name == base_name(path), "base_name() must return the last component");
  }
  check((joined.empty() ? std::string_view("/") : joined) == path,
        "the joined components must equal the path");
  std::size_t steps = 0;
  for (std::string_view current = path; current != "/"; current = parent_path(current)) {
    check(!current.empty() && ++steps <= count, "the chain of parents must end at the root");
  }
  check(steps == count, "the number of ancestors must equal the number of components");
  check(parent_path("/").empty(), "the root must have no parent");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  if (size < 3) return 0;
  PathContext context;
  context.is_privileged = (data[0] & 1U) != 0;
  context.allow_special = (data[0] & 2U) != 0;
  if ((data[0] & 4U) != 0) context.guest_limit = data[0];
  std::memcpy(&context.base_domid, data + 1, sizeof(context.base_domid));
  const std::string_view raw(reinterpret_cast<const char*>(data) + 3, size - 3);

  std::string scratch = "old";
  const auto path = canonicalize_path(raw, context, scratch);
  check(path.has_value() == reference_is_valid_path(raw, context),
        "the result must match the reference implementation");
  if (!path) {
    check(path.error() == ErrorCode::kInval, "the error must be EINVAL");
    return 0;
  }
  const bool is_relative = raw.front() != '/' && raw.front() != '@';
  check(points_into(*path, is_relative ? std::string_view(scratch) : raw),
        "the result must point into the documented buffer");
  check(path->ends_with(raw), "the canonical path must end with the input");
  std::string second_scratch;
  const auto second_pass = canonicalize_path(*path, context, second_scratch);
  check(second_pass.has_value() && *second_pass == *path, "canonicalisation must be idempotent");
  check_canonical(*path);
  return 0;
}
