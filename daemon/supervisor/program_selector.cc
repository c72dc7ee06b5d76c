#include "daemon/supervisor/program_selector.hh"

#include <fcntl.h>
#include <fmt/format.h>

#include <cassert>
#include <cerrno>

#include "daemon/logging/spdlog.hh"
#include "daemon/supervisor/protocol/elf_note.hh"
#include "store/base/crash_point.hh"

namespace vxs::supervisor {
namespace {

std::optional<process::ElfNote> read_note(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  return process::read_elf_note(file.get());
}

Result<Binary> open_installed(const Binary& binary, const Binary& daemon) {
  if (!binary.is_replaced()) return rejected("no other version is installed");
  Binary installed = VXS_TRY(Binary::open(binary.path()));
  // The history program is installed together with the daemon, and has the same formats.
  const auto running_note = read_note(fmt::format("/proc/self/fd/{}", daemon.fd()));
  const auto installed_note = read_note(daemon.path());
  if (!running_note || !installed_note || !process::check_successor(*running_note, *installed_note))
    return rejected("the installed version cannot use its state");
  if (const auto loaded = installed.check_loadable(); !loaded)
    return rejected("the installed version fails too (" + loaded.error().text() + ')');
  return installed;
}

}  // namespace

Result<std::optional<Binary>> find_replacement(const Binary& binary, const Binary& daemon) {
  const auto loaded = binary.check_loadable();
  if (loaded || loaded.error().code != ENOEXEC) return std::optional<Binary>();
  auto installed = open_installed(binary, daemon);
  if (installed) return std::optional(*std::move(installed));
  return io_error(fmt::format("the running version can no longer be loaded ({}), and {}",
                              loaded.error().text(), installed.error().text()),
                  ENOEXEC);
}

void replace_if_unloadable(Binary& binary, const Binary& daemon) {
  if (!binary.is_replaced()) return;
  auto replacement = find_replacement(binary, daemon);
  if (!replacement) return spdlog::error("supervisor: {}", replacement.error().text());
  if (!*replacement) return;
  spdlog::warn("supervisor: the running version can no longer be loaded; starting the installed {}",
               binary.path());
  binary = std::move(**replacement);
}

void ProgramSelector::prepare_start() {
  pending_args_.clear();
  if (!is_on_trial()) replace_if_unloadable(current_.binary, current_.binary);
}

void ProgramSelector::add_argument(std::string argument) {
  if (pending_args_.size() < kMaxArguments) pending_args_.push_back(std::move(argument));
}

void ProgramSelector::handle_exec(Message& message) {
  auto args = std::exchange(pending_args_, {});
  // If the request is invalid, the current binary is restarted when the daemon exits. The restarted
  // daemon then detects that the new binary was never started.
  if (!message.fd || args.empty() || previous_) {
    spdlog::error("supervisor: ignoring an invalid request to start a new binary");
    return;
  }
  Program requested{Binary(std::move(message.fd)), std::move(args)};
  if ((message.flags & kAlreadyRunningFlag) != 0) {
    current_ = std::move(requested);
    return;
  }
  next_ = std::move(requested);
  trial_timeout_ = std::chrono::microseconds(message.value);
  same_formats_ = (message.flags & kSameFormats) != 0;
  VXS_CRASH_POINT("supervisor-exec-read");
}

Update ProgramSelector::update() const noexcept {
  if (is_on_trial()) return timed_out_ ? Update::kTimedOut : Update::kOnTrial;
  return next_ ? Update::kRequested : Update::kNone;
}

void ProgramSelector::begin_trial() {
  spdlog::info("supervisor: live update: starting {}", next_->binary.path());
  previous_ = std::exchange(current_, std::move(*next_));
  next_.reset();
  start_flags_ = kUpdateTrial;
  trial_deadline_ = Clock::now() + trial_timeout_;
  timed_out_ = false;
  VXS_CRASH_POINT("supervisor-trial-started");
}

void ProgramSelector::taken_over() {
  if (!previous_) return;
  if (!same_formats_) end_trial();
  VXS_CRASH_POINT("supervisor-taken-over");
  spdlog::info("supervisor: live update: {} took over", current_.binary.path());
}

void ProgramSelector::end_trial() noexcept {
  start_flags_ = 0;
  previous_.reset();
  trial_deadline_.reset();
}

bool ProgramSelector::check_deadline(Clock::time_point now) {
  if (!trial_deadline_ || now < *trial_deadline_) return false;
  trial_deadline_.reset();
  timed_out_ = true;
  return true;
}

void ProgramSelector::roll_back(int status) {
  assert(is_on_trial());
  current_ = std::move(*previous_);
  end_trial();
  spdlog::error("supervisor: live update failed ({}); rolling back to {}",
                timed_out_ ? "the new binary was not ready in time" : describe_status(status),
                current_.binary.path());
  start_flags_ = timed_out_ ? kUpdateFailed + kUpdateTimedOut : kUpdateFailed;
  VXS_CRASH_POINT("supervisor-falling-back");
}

}  // namespace vxs::supervisor
