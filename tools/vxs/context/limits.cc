#include "tools/vxs/context/limits.hh"

#include <algorithm>

#include "store/base/error_text.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/suggested_command.hh"
#include "tools/vxs/output/errors.hh"
#include "tools/vxs/output/limit_json.hh"

namespace vxs::tools {
namespace {

bool can_decide(const Limit& limit) { return limit.kind < Limit::Kind::kMissingChanges; }

}  // namespace

void Limits::add(const Limit& limit) {
  // A list may well end in the future, and the lack of the present already names the end.
  if (limit.kind == Limit::Kind::kFuture && claim_ != Claim::kState) return;
  const bool is_implied = limit.kind == Limit::Kind::kAfterEnd &&
                          std::ranges::count(doubts_, Limit::Kind::kPresent, &Limit::kind) != 0;
  if (is_implied) return depend_on_present();
  if (!messages_.insert(limit.message).second) return;
  if (can_decide(limit)) doubts_.push_back(limit);
  std::string object = common_.json ? limit_json_line(limit) : "";
  if (object.empty() || can_decide(limit)) {
    print(limit);
  } else {
    unprinted_.push_back(limit);
  }
  if (!object.empty()) objects_.push_back(std::move(object));
}

void Limits::print(const Limit& limit) {
  if (out_.has_output()) out_.flush();
  if (!out_.is_open()) return;
  const bool is_warning =
      limit.kind == Limit::Kind::kPresent || (can_decide(limit) && claim_ == Claim::kState);
  const Error text{.message = (is_warning ? "warning: " : "note: ") + limit.message,
                   .hint = is_warning ? limit.hint : ""};
  print_error(with_source(common_, error_lines(text)));
}

bool Limits::is_decisive(const Limit& limit) const {
  return claim_ == Claim::kState &&
         (limit.kind != Limit::Kind::kPresent || depends_on_present_ || !depends_on_past_);
}

const Limit* Limits::decisive() const {
  const auto found =
      std::ranges::find_if(doubts_, [this](const Limit& limit) { return is_decisive(limit); });
  return found == doubts_.end() ? nullptr : &*found;
}

int Limits::status_of_absence(const Error& error) const {
  const bool is_missing = claim_ == Claim::kState && store::reader::is_missing_moment(error);
  return is_missing || decisive() != nullptr ? kExitUnknown : kExitFailure;
}

void Limits::flush() {
  for (const std::string& object : std::exchange(objects_, {})) out_.write(object);
  unprinted_.clear();
}

int Limits::finish(int exit_code) {
  const bool has_answer = exit_code == kExitOk || exit_code == kExitInProgress;
  if (common_.json && (has_answer || out_.has_output())) {
    flush();
    for (const Limit& limit : doubts_) {
      if (is_decisive(limit))
        out_.write(unknown_json_line(limit, with_source(common_, limit.hint)));
    }
  }
  for (const Limit& limit : unprinted_) print(limit);
  return has_answer && decisive() != nullptr ? kExitUnknown : exit_code;
}

}  // namespace vxs::tools
