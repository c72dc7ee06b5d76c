#include "daemon/diagnostics/incident_file.hh"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "daemon/config/runtime_directory.hh"
#include "tests/support/contents.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::daemon {
namespace {

class IncidentFileTest : public testing::Test {
 protected:
  IncidentFileTest() { std::filesystem::create_directories(config::report_directory(socket_)); }
  [[nodiscard]] EventLosses reload() const { return IncidentFile(socket_).load(); }

  support::TempDir dir_;
  const std::string socket_ = dir_.path() + "/socket";
  const std::string path_ = config::report_file(socket_, ".incidents");
  IncidentFile file_{socket_};
  EventLosses losses_{.dropped = 7,
                      .missed = {1, 10, 0, "dom0 connection 7 (pid 12 a b)"},
                      .missed_by_guests = {2, 20, 4, "dom4 connection 8"},
                      .floods = {3, 30, 9, "dom5 connection 9"}};
};

TEST_F(IncidentFileTest, RestoresAllIncidentsButNoOtherCounter) {
  file_.save(losses_);
  const EventLosses loaded = reload();
  EXPECT_EQ(loaded.dropped, 0U);
  for (const auto member :
       {&EventLosses::missed, &EventLosses::missed_by_guests, &EventLosses::floods}) {
    EXPECT_EQ((loaded.*member).count, (losses_.*member).count);
    EXPECT_EQ((loaded.*member).time_us, (losses_.*member).time_us);
    EXPECT_EQ((loaded.*member).domid, (losses_.*member).domid);
    EXPECT_EQ((loaded.*member).watcher, (losses_.*member).watcher);
  }
}

TEST_F(IncidentFileTest, IgnoresDamagedFile) {
  file_.save(losses_);
  const std::string text = support::contents(path_);
  const auto missed_count_from = [&](const std::string& contents) {
    std::ofstream(path_) << contents;
    return reload().missed.count;
  };
  for (std::size_t size = 0; size < text.size(); ++size) {
    EXPECT_EQ(missed_count_from(text.substr(0, size)), 0U) << size;
  }
  const std::string other_lines = text.substr(text.find('\n'));
  for (const std::string& damaged :
       {text + "x", "-" + text, "1 10 70000 dom0" + other_lines, "1 10 0 a\tb" + other_lines,
        "1 10 0 " + std::string(5000, 'w') + other_lines}) {
    EXPECT_EQ(missed_count_from(damaged), 0U) << damaged;
  }
  EXPECT_EQ(missed_count_from(text), 1U);
}

TEST_F(IncidentFileTest, WritesOnlyChangesAndLimitsPeriodicWrites) {
  file_.save({});
  EXPECT_FALSE(std::filesystem::exists(path_));
  file_.save_if_due(losses_, 5);
  ++losses_.floods.count;
  file_.save_if_due(losses_, 4 + IncidentFile::kWriteIntervalUs);
  EXPECT_EQ(reload().floods.count, 3U);
  file_.save_if_due(losses_, 5 + IncidentFile::kWriteIntervalUs);
  EXPECT_EQ(reload().floods.count, 4U);
  ++losses_.floods.count;
  file_.save(losses_);
  EXPECT_EQ(reload().floods.count, 5U);
}

TEST_F(IncidentFileTest, RetriesFailedWrite) {
  std::filesystem::create_directory(path_);
  file_.save(losses_);
  EXPECT_EQ(reload().missed.count, 0U);
  std::filesystem::remove(path_);
  file_.save(losses_);
  EXPECT_EQ(reload().missed.count, 1U);
}

}  // namespace
}  // namespace vxs::daemon
