// Base fixture for history tests: a repository in a temporary directory, its writer, and a Scenario
// that generates records.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "store/history/reader/repository.hh"
#include "store/history/writer/history_writer.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/history/scenario.hh"
#include "tests/support/history/tree_image.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::history_test {

/// Opens a repository as vxs opens the daemon's own.
[[nodiscard]] inline Result<store::reader::Repository> open_with_index(const std::string& path) {
  return store::reader::Repository::open(path, store::reader::Repository::Index::kTrusted);
}

class HistoryFixture : public ::testing::Test {
 protected:
  HistoryFixture() : repository(scratch.path() + "/history.git") { reopen(); }

  /// Closes the writer without publishing, as a crash would, and opens a new one.
  void reopen() {
    writer.reset();
    store::HistoryOptions options;
    options.repository = repository;
    options.host = "testhost";
    options.boot_id = "boot-0";
    options.version = "0.1";
    options.sync = false;
    adjust_options(options);
    auto opened = store::open_history_writer(*env, options);
    ASSERT_TRUE(opened) << opened.error().message;
    writer = *std::move(opened);
  }
  /// Called by reopen() to override the default options.
  std::function<void(store::HistoryOptions&)> adjust_options = [](store::HistoryOptions&) {};
  void add(const OwnedRecord& record) {
    std::vector<store::Change> changes;
    const auto result = writer->add(record.view(changes));
    ASSERT_TRUE(result) << result.error().message;
  }
  void publish() {
    const auto result = writer->publish();
    ASSERT_TRUE(result) << result.error().message;
  }
  // Adds the records that the scenario has generated since the last call, and publishes them.
  void flush() {
    for (; added_records < scenario.records().size(); ++added_records)
      add(scenario.records()[added_records]);
    publish();
  }
  std::string log(const std::string& arguments) { return git_ok(repository, "log " + arguments); }

  support::TempDir scratch{support::scratch_parent()};
  std::string repository;
  std::unique_ptr<Env> env = make_posix_env();
  Scenario scenario;
  /// Number of scenario records that flush() has already added.
  std::size_t added_records = 0;
  std::unique_ptr<store::HistoryWriter> writer;
};

}  // namespace vxs::history_test
