#include "daemon/history/command_queue.hh"

#include <history.pb.h>

#include <algorithm>
#include <utility>

namespace vxs::daemon::history {
namespace {

constexpr std::size_t kMaxCommands = 100;

}  // namespace

std::uint64_t CommandQueue::add(std::vector<std::string> args) {
  if (commands_.size() == kMaxCommands) commands_.pop_front();
  commands_.push_back({.id = ++last_id_, .args = std::move(args), .status = kPending});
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
      command.status = progress.has_command_error() ? "error " + progress.command_error() : kDone;
    }
  }
}

}  // namespace vxs::daemon::history
