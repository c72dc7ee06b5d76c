// Fuzzes the archive and the pack of a report. fuzz_history.cc covers the objects in the pack.
//
// An input that starts with "PACK" describes a pack (see make_pack()). Any other is a report file.
#include <string>
#include <string_view>

#include "store/base/memory_file.hh"
#include "store/base/text.hh"
#include "store/history/git/pack_builder.hh"
#include "tests/fuzz/check.hh"
#include "tools/vxs/report_file/report_file.hh"

namespace {

using vxs::fuzz::check;
using vxs::tools::ReportHistory;

vxs::Result<ReportHistory> read_report(std::string_view contents) {
  const vxs::Descriptor file = vxs::make_memory_file("report", contents).value();
  return vxs::tools::read_report_file("/proc/self/fd/" + std::to_string(file.get()));
}

/// Adds the checksums, which a fuzzer cannot guess. Form feeds divide `input` into parts, of which
/// every second one becomes a zlib stream.
std::string make_pack(std::string_view input) {
  std::string pack;
  while (!input.empty()) {
    pack += vxs::consume_until(input, '\f');
    if (!input.empty()) vxs::store::append_stored(pack, vxs::consume_until(input, '\f'));
  }
  return pack.append(vxs::store::ObjectHasher().digest(pack).raw());
}

/// Formatting validates and indexes the pack in the same way as unpacking.
void check_round_trip(const ReportHistory& history) {
  const auto file = vxs::tools::format_report_file("summary", history);
  if (!file) return check(file.error().kind == vxs::Error::Kind::kDamaged, "only damage may fail");
  const auto copy = read_report(*file);
  check(copy && copy->pack == history.pack && copy->main == history.main &&
            copy->failed == history.failed && copy->shallow == history.shallow,
        "a report must survive a round trip");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (input.starts_with("PACK")) {
    check_round_trip({.pack = make_pack(input), .main = vxs::store::ObjectHasher().digest("any")});
  } else if (const auto history = read_report(input)) {
    check_round_trip(*history);
  }
  return 0;
}
