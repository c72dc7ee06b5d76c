// Fuzzes the parser of commit messages, and the code that interprets a single commit. The input is
// a commit object.
#include <string>
#include <string_view>

#include "store/history/format/commit_message.hh"
#include "store/history/format/transaction_steps.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/commit_records.hh"
#include "tests/fuzz/check.hh"

namespace {

using vxs::fuzz::check;
using namespace vxs::store;

void check_requests(const CommitMessage& message) {
  for (const RequestTrailer& request : message.requests) {
    const std::string text = request.format();
    check(RequestTrailer::parse(text) == request, "a request must survive a round trip");
    check(request.line_size() == ("Request: " + text + '\n').size(),
          "line_size() must match the formatted line");
  }
}

void check_round_trip(CommitMessage message) {
  // Formatting reorders the trailers, so a repeated one could take the place of the first.
  message.other_lines.clear();
  const std::string text = message.format();
  const CommitMessage copy = CommitMessage::parse(text);
  check(copy.format() == text, "a formatted message must survive a round trip");
  check(copy.seq == message.seq && copy.range == message.range && copy.requests == message.requests,
        "formatting must preserve the changes");
  check(time_trailer(text) == copy.time_us && gap_trailer(text) == copy.gap &&
            boot_id_trailer(text) == copy.boot_id,
        "the readers of single trailers must agree with the parser");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const auto commit = reader::parse_commit({}, text);
  check(commit.has_value() == reader::parse_commit_head({}, text).has_value(),
        "both parsers must accept the same commits");
  if (!commit) return 0;

  const CommitMessage message = CommitMessage::parse(*commit->text);
  check_requests(message);
  check_round_trip(message);
  (void)commit->source();
  for (const reader::HistoryCommit& record : reader::expand_records(*commit)) {
    (void)record.trailers();
    for (const StepTrailer& step : expand_steps(record.message).steps)
      check(vxs::fuzz::points_into(step.path, *commit->text), "a step must refer to the message");
  }
  return 0;
}
