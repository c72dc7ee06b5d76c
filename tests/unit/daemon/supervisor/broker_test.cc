// Tests for the operations that the supervisor performs for the daemon.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include <filesystem>

#include "daemon/supervisor/client/remote_process.hh"
#include "daemon/supervisor/protocol/permit.hh"
#include "store/base/memory_file.hh"
#include "tests/support/daemon/broker_thread.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::supervisor {
namespace {

class BrokerTest : public testing::Test {
 protected:
  BrokerTest() { broker_.client().set_permit(permit()); }

  [[nodiscard]] Descriptor permit() const {
    return Permit{.log_directory = logs_, .paths = {logs_ + '/'}}.seal().value();
  }
  int error_of(const std::string& path, MessageType type = MessageType::kAppend) {
    const auto file = broker_.client().open(type, path);
    return file ? 0 : file.error().code;
  }
  /// Starts `cat`, which runs until input_ is closed.
  RemoteProcess start_process() {
    const Descriptor program(::open("/bin/cat", O_RDONLY | O_CLOEXEC));
    const auto submit = [this](Descriptor channel) {
      return broker_.client().submit(std::move(channel));
    };
    RemoteProcess process =
        RemoteProcess::start(submit, "cat", program.get(), input_.read_end.get()).value();
    EXPECT_TRUE(support::eventually([&] { return process.pid() != 0; }));
    return process;
  }

  support::TempDir dir_{"/dev/shm"};  // A stalled disk would make the broker time out.
  const std::string logs_ = dir_.path() + "/logs";
  Pipe input_ = make_pipe().value();
  BrokerThread broker_;
};

TEST_F(BrokerTest, I12_CreatesLogDirectoryButNoOther) {
  EXPECT_EQ(error_of(logs_ + "/trace"), 0);
  EXPECT_EQ(error_of(logs_ + "/other/trace"), ENOENT);
}

TEST_F(BrokerTest, RefusesPathsOutsidePermit) {
  std::filesystem::create_directory(logs_);
  const std::string outside = dir_.path() + "/file";
  using enum MessageType;
  for (const MessageType type : {kAppend, kListen, kLock, kLockJournal}) {
    for (const std::string& path : {outside, logs_ + "2", logs_ + "/../file"}) {
      EXPECT_EQ(error_of(path, type), EACCES) << path;
    }
    EXPECT_EQ(error_of(outside + '\0' + "/../logs/file", type), ENOENT);
  }
  std::filesystem::create_symlink(outside, logs_ + "/link");
  EXPECT_EQ(error_of(logs_ + "/link"), ELOOP);
  EXPECT_FALSE(std::filesystem::exists(outside));
}

TEST_F(BrokerTest, RefusesPermitThatDaemonCouldHaveWritten) {
  std::filesystem::create_directory(logs_);
  Descriptor unsealed(::memfd_create("permit", MFD_CLOEXEC));
  const std::string text = read_memory_file(permit().get());
  ASSERT_GT(::write(unsealed.get(), text.data(), text.size()), 0);
  broker_.client().set_permit(std::move(unsealed));
  EXPECT_EQ(error_of(logs_ + "/trace"), EACCES);
}

TEST_F(BrokerTest, RefusesPermitOfAnotherUser) {
  support::require_other_users();
  std::filesystem::create_directory(logs_);
  Descriptor foreign = permit();
  ASSERT_EQ(::fchown(foreign.get(), 1, 1), 0);
  broker_.client().set_permit(std::move(foreign));
  EXPECT_EQ(error_of(logs_ + "/trace"), EACCES);
}

TEST_F(BrokerTest, ReportsWaitStatus) {
  RemoteProcess killed = start_process();
  RemoteProcess finished = start_process();
  killed.kill();
  EXPECT_EQ(killed.wait_for(support::kDefaultTimeout).value().value(), SIGKILL);
  EXPECT_FALSE(finished.wait_for({}).has_value());
  input_.write_end.reset();
  EXPECT_EQ(finished.wait_for(support::kDefaultTimeout).value().value(), 0);
}

TEST_F(BrokerTest, KillsAndReapsAbandonedProcess) {
  const pid_t pid = start_process().pid();
  EXPECT_TRUE(support::eventually([&] { return ::kill(pid, 0) != 0; }));
}

}  // namespace
}  // namespace vxs::supervisor
