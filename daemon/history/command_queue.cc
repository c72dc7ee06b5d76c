#include "daemon/history/command_queue.hh"

#include <fmt/format.h>
#include <history.pb.h>

#include <algorithm>
#include <string_view>
#include <utility>

namespace vxs::daemon::history {
namespace {

constexpr std::size_t kMaxCommands = 100;
constexpr std::string_view kPending = "pending";
constexpr std::string_view kRunning = "running";

std::string redaction_status(const pb::Progress& progress) {
  if (!progress.redact_error().empty()) return "error " + progress.redact_error();
  if (progress.redact_total_bytes() == 0) return "done";
  return fmt::format("{} {} {}", kRunning, progress.redact_written_bytes(),
                     progress.redact_total_bytes());
}

}  // namespace

std::uint64_t CommandQueue::add(std::vector<std::string> args) {
  if (commands_.size() == kMaxCommands) commands_.pop_front();
  commands_.push_back({.id = ++last_id_, .args = std::move(args), .status = std::string(kPending)});
  return last_id_;
}

std::string CommandQueue::status(std::uint64_t id) const {
  const auto command = std::ranges::find(commands_, id, &Command::id);
  return command == commands_.end() ? "unknown" : command->status;
}

const CommandQueue::Command* CommandQueue::next() const {
  const auto command = std::ranges::find(commands_, kPending, &Command::status);
  return command == commands_.end() ? nullptr : &*command;
}

void CommandQueue::update(const pb::Progress& progress) {
  for (Command& command : commands_) {
    if (command.id == progress.command_id() && command.status == kPending) {
      command.status = command.args[0] == "redact" ? kRunning : "done";
      if (progress.has_command_error()) command.status = "error " + progress.command_error();
    }
    if (command.status.starts_with(kRunning)) command.status = redaction_status(progress);
  }
}

}  // namespace vxs::daemon::history
