// Fuzzes the parsers of `vxs ingest`. A form feed divides the input into two files.
#include <string_view>
#include <vector>

#include "store/base/text.hh"
#include "tests/fuzz/check.hh"
#include "tests/support/replayed_history.hh"
#include "tools/vxs/ingest/ingest.hh"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using vxs::fuzz::check;
  std::string_view text(reinterpret_cast<const char*>(data), size);
  std::vector<vxs::ingest::Input> inputs{{"a", vxs::consume_until(text, '\f')}};
  if (!text.empty()) inputs.push_back({"b", text});

  vxs::test::ReplayedHistory history;
  vxs::ingest::Warnings warnings;
  const auto report =
      vxs::ingest::ingest(inputs, {.now_us = 1'800'000'000'000'000}, history, warnings);
  check(warnings.messages().size() <= vxs::ingest::Warnings::kMaxMessages,
        "the warnings must be capped");
  if (!report) {
    // The sink fails with kInvalid.
    check(report.error().kind == vxs::Error::Kind::kRejected, "the records must be consistent");
    check(history.boot_id.empty(), "rejected input must not create a history");
    return 0;
  }
  const auto nodes = history.nodes();
  check(nodes.size() == report->nodes, "the records must add up to the final tree");
  auto source = vxs::store::parse_history_source(history.boot_id);
  source.caveats = report->source.caveats;  // The replay may add some after the first commit.
  check(source == report->source, "the boot ID must describe the source");
  check(report->source.has_times() || history.lines.size() == 1, "a dump must be one snapshot");
  for (const auto& [path, node] : nodes) {
    check(vxs::ingest::absolute_path(path, 0) == path, "every path must be canonical");
  }
  return 0;
}
