// Generates random request histories for property tests. Each step is decoded from raw bytes.
#pragma once

#include <rapidcheck.h>

#include <array>
#include <bit>
#include <cstdint>
#include <sstream>
#include <string>
#include <vector>

#include "tests/support/long_run.hh"
#include "tests/support/transactions/oracle.hh"

namespace vxs::transactions::test {

/// The random bytes from which one step is decoded. Steps are generated as raw bytes because
/// RapidCheck is good at shrinking them to a minimal failing case.
using Step = std::array<std::uint8_t, 8>;

inline const std::vector<Caller>& callers() {
  static const std::vector<Caller> all{
      Caller{},
      Caller{.domid = 1, .privileged = false},
      Caller{.domid = 2, .privileged = false, .target = 1},
  };
  return all;
}

inline std::vector<protocol::PermEntry> pick_perms(std::uint8_t byte) {
  using protocol::Access;
  static const std::vector<std::vector<protocol::PermEntry>> all{
      {{.domid = 0}},
      {{.domid = 0, .access = Access::kRead}},
      {{.domid = 0, .access = Access::kBoth}},
      {{.domid = 1}, {.domid = 2, .access = Access::kRead}},
      {{.domid = 2, .access = Access::kWrite}},
      {{.domid = 1, .access = Access::kBoth}},
      {{.domid = 0}, {.domid = kDomIdAny, .access = Access::kRead}},
      {{.domid = 0}, {.domid = 1, .access = Access::kBoth, .incarnation = kIncarnationStale}},
  };
  return all[byte % all.size()];
}

inline std::string make_path(std::uint8_t a, std::uint8_t b, bool special) {
  if (special && a % 16 == 0) return b % 2 == 0 ? "@introduceDomain" : "@releaseDomain";
  const std::size_t depth = b % 4;
  std::string path;
  for (std::size_t i = 0; i < depth; ++i) {
    path += '/';
    path += static_cast<char>('a' + (a >> (2 * i)) % 3);
  }
  return path.empty() ? "/" : path;
}

inline OracleRequest make_request(const Step& step) {
  OracleRequest request;
  request.kind = static_cast<OperationKind>(step[2] % 8);
  const bool special =
      request.kind == OperationKind::kGetPerms || request.kind == OperationKind::kSetPerms;
  request.path = make_path(step[3], step[4], special);
  request.value = std::string(step[5] % 3, 'v');
  request.perms = pick_perms(step[6]);
  request.offset = step[5] % 8;
  return request;
}

/// Draws all bytes of a step at once, because a generator for each byte costs more than executing
/// the step.
inline rc::Shrinkable<Step> draw_step(rc::Random random, int /*size*/) {
  return rc::shrinkable::shrinkRecur(std::bit_cast<Step>(random.next()), [](const Step& step) {
    return rc::shrink::eachElement(step, &rc::shrink::integral<std::uint8_t>);
  });
}

/// Runs `property`, which uses RC_ASSERT, on `cases` random histories. Returns a failure report
/// with instructions to reproduce it, or an empty string on success. Histories grow from 0 to
/// `max_length` steps, so that failures shrink to a few steps. Set RC_PARAMS to choose the seed.
template <typename Property>
std::string check_histories(int cases, int max_length, const Property& property) {
  rc::detail::TestParams params = rc::detail::configuration().testParams;
  params.seed = support::run_seed(params.seed);
  params.maxSuccess = cases;
  params.maxSize = max_length;
  const auto generator = rc::gen::container<std::vector<Step>>(rc::Gen<Step>(&draw_step));
  const auto result =
      rc::detail::checkTestable([&] { property(*generator); }, rc::detail::TestMetadata{}, params);
  if (result.template is<rc::detail::SuccessResult>()) return {};
  std::ostringstream report;
  rc::detail::printResultMessage(result, report);
  return report.str();
}

}  // namespace vxs::transactions::test
