// Fuzzes the argument parsers. The input is the payload of a CONTROL request. It is also passed to
// the other payload splitters and to the number parsers.
#include <algorithm>
#include <string>
#include <string_view>

#include "protocol/arguments.hh"
#include "protocol/control_arguments.hh"
#include "tests/fuzz/check.hh"

namespace {

using vxs::fuzz::check;
using vxs::fuzz::points_into;
using namespace vxs::protocol;

void check_control(std::string_view payload) {
  const std::size_t strings = count_strings(payload);
  const auto control = ControlArguments::parse(payload);
  const bool expected =
      strings >= 1 && strings <= kMaxControlArguments + 1 && payload.front() != '\0';
  check(control.has_value() == expected, "exactly the valid payloads must be accepted");
  if (!control) {
    check(control.error() == ErrorCode::kInval, "the error must be EINVAL");
    return;
  }
  check(control->arguments().size() + 1 == strings,
        "every string after the command must be an argument");
  std::string joined(control->command());
  joined += '\0';
  for (const std::string_view argument : control->arguments()) {
    check(points_into(argument, payload), "arguments must point into the payload");
    joined.append(argument).push_back('\0');
  }
  check(payload.substr(0, joined.size()) == joined, "the joined arguments must match the payload");
  check(payload.find('\0', joined.size()) == std::string_view::npos,
        "only bytes after the last NUL may be ignored");
}

void check_splitters(std::string_view payload) {
  const auto strings = split_strings<3>(payload);
  check(strings.count == count_strings(payload), "split_strings() must agree with count_strings()");
  const auto first = split_first(payload);
  check(first.has_value() == (strings.count > 0),
        "split_first() must succeed if and only if there is a NUL");
  if (first) {
    check(first->first == strings.items[0], "split_first() must agree with split_strings()");
    check(first->first.size() + 1 + first->rest.size() == payload.size(),
          "split_first() must not drop bytes");
  }
  const auto single = one_argument(payload);
  check(single.has_value() == (strings.count == 1 && payload.back() == '\0'),
        "one_argument() must accept exactly one terminated string");
  if (single) check(*single == strings.items[0], "one_argument() must return the first string");
}

void check_numbers(std::string_view text) {
  const auto domid = parse_domid(text, EmptyDomId::kReject);
  const auto lenient = parse_lenient(text);
  if (domid) check(lenient == *domid, "strict and lenient parsing must agree");
  const auto depth = parse_watch_depth(text);
  check(depth.has_value() == (lenient >= 0), "only negative depths may be rejected");
  if (depth) check(*depth <= kMaxWatchDepth, "the depth must not exceed the maximum");
  if (lenient >= 0) {
    check(parse_part_offset(text) == static_cast<std::uint64_t>(lenient),
          "offsets must be parsed leniently");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  const std::string_view payload(reinterpret_cast<const char*>(data), size);
  check_control(payload);
  check_splitters(payload);
  for (auto split = split_first(payload); split; split = split_first(split->rest)) {
    check_numbers(split->first);
  }
  return 0;
}
