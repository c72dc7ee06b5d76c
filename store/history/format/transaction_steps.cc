#include "store/history/format/transaction_steps.hh"

#include <algorithm>
#include <optional>
#include <utility>

#include "protocol/credentials.hh"
#include "protocol/escape.hh"
#include "store/base/text.hh"
#include "store/history/format/message_parts.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxVerbLineBytes = 64;

Op step_op(protocol::MessageType request) noexcept {
  switch (request) {
    case protocol::MessageType::kDirectory:
    case protocol::MessageType::kDirectoryPart:
      return Op::kDirectory;
    case protocol::MessageType::kGetPerms:
      return Op::kGetPerms;
    case protocol::MessageType::kWrite:
      return Op::kWrite;
    case protocol::MessageType::kMkdir:
      return Op::kMkdir;
    case protocol::MessageType::kRm:
      return Op::kRm;
    case protocol::MessageType::kSetPerms:
      return Op::kPerms;
    default:
      return Op::kRead;
  }
}

std::string format_data_size(std::size_t bytes) { return '<' + std::to_string(bytes) + " bytes>"; }

std::string format_step_value(const TransactionStep& step, const Redaction& redaction) {
  if (redaction.hides(step.path, step.omitted_bytes != 0 ? "any" : step.data)) {
    return std::string(kRedacted);
  }
  if (step.omitted_bytes != 0) return format_data_size(step.omitted_bytes);
  const auto masked = redaction.mask(step.path, step.data);
  std::string text = format_value(masked ? *masked : step.data);
  // No tree need hold this value, so a later redaction must be able to judge it by its text alone.
  if (!masked && text.ends_with(kEllipsis) &&
      protocol::mask_credentials(step.data, protocol::kAllForms)) {
    return format_data_size(step.data.size());
  }
  return text;
}

std::string format_step_list(const TransactionStep& step) {
  if (step.omitted_bytes != 0) return format_data_size(step.omitted_bytes);
  std::string items(step.data);
  while (items.ends_with('\0')) items.pop_back();
  std::ranges::replace(items, '\0', ',');
  return format_value(items);
}

std::string format_step(const TransactionStep& step, const Redaction& redaction) {
  const Op op = step_op(step.request);
  std::string text = std::string(kOps.name(op)) + ' ';
  protocol::append_escaped(text, step.path);
  if (step.omitted_bytes == kUnknownStepData) return text;
  if (step.error) {
    text.append(" ").append(protocol::error_name(*step.error));
  } else if (op == Op::kRead || op == Op::kWrite) {
    text.append(" = ").append(format_step_value(step, redaction));
  } else if (op != Op::kMkdir && op != Op::kRm) {
    text.append(" = ").append(format_step_list(step));
  }
  return text;
}

/// Skips implicitly created ancestors, and returns the next request that names a node, or null.
const RequestTrailer* peek_explicit_request(std::span<const RequestTrailer>& requests) noexcept {
  while (!requests.empty() && requests.front().implicit) requests = requests.subspan(1);
  return !requests.empty() && requests.front().is_listed() ? &requests.front() : nullptr;
}

bool is_effect_of(const RequestTrailer& request, const TransactionStep& step) noexcept {
  if (step.error || request.path != step.path) return false;
  const Op op = step_op(step.request);
  return request.op() == Op::kCreate ? op == Op::kWrite || op == Op::kMkdir : request.op() == op;
}

}  // namespace

StepTrailer StepTrailer::parse(std::string_view text) noexcept {
  StepTrailer step;
  step.verb = consume_until(text, ' ');
  if (!text.starts_with('/') && !text.starts_with('@')) return {};
  step.path = consume_until(text, ' ');
  if (consume_prefix(text, "= ")) {
    step.value = text;
  } else {
    step.error = text;
  }
  return step;
}

StepList expand_steps(const CommitMessage& message) {
  StepList list;
  std::span<const RequestTrailer> requests = message.requests;
  for (std::string_view line : message.details.step_lines) {
    if (line.starts_with(kEllipsis)) {
      list.unlisted_count += RequestTrailer::parse(line).unlisted_count();
      continue;
    }
    if (const StepTrailer step = StepTrailer::parse(line); !step.path.empty()) {
      list.steps.push_back(step);
      continue;
    }
    while (!line.empty()) {
      const std::string_view verb = consume_until(line, ' ');
      const RequestTrailer* const request = peek_explicit_request(requests);
      if (request == nullptr) {  // The message is malformed.
        ++list.unlisted_count;
        continue;
      }
      list.steps.push_back({.verb = verb,
                            .path = request->path,
                            .value = kOps.parse(verb) == Op::kMkdir ? "" : request->new_value()});
      requests = requests.subspan(1);
    }
  }
  return list;
}

std::vector<std::string> format_steps(const TransactionDetails& details,
                                      std::span<const RequestTrailer> requests,
                                      const Redaction& redaction) {
  std::vector<std::string> lines;
  std::size_t bytes = 0, listed = 0;
  bool follows_verb = false;
  for (const TransactionStep& step : details.steps) {
    const RequestTrailer* const request = peek_explicit_request(requests);
    const bool is_verb = request != nullptr && is_effect_of(*request, step);
    std::string text =
        is_verb ? std::string(kOps.name(step_op(step.request))) : format_step(step, redaction);
    bytes += text.size() + 1;
    if (bytes > kMaxStepLineBytes) break;
    if (is_verb && follows_verb && lines.back().size() < kMaxVerbLineBytes) {
      lines.back().append(" ").append(text);
    } else {
      lines.push_back(std::move(text));
    }
    if (is_verb) requests = requests.subspan(1);
    follows_verb = is_verb;
    ++listed;
  }
  if (details.step_count > listed) lines.push_back(format_unlisted(details.step_count - listed));
  return lines;
}

}  // namespace vxs::store
