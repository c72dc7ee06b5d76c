// Runs the parsers of `vxs ingest` on text.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "store/base/time_text.hh"
#include "tests/support/replayed_history.hh"
#include "tools/vxs/ingest/ingest.hh"

namespace vxs::test {

using Lines = std::vector<std::string>;

inline std::int64_t utc(std::string_view text) { return parse_utc_time(text).value(); }

// The files are named "1", "2", and so on.
struct Ingested {
  explicit Ingested(const Lines& files, ingest::IngestOptions options = {}) {
    std::vector<ingest::Input> inputs;
    for (const std::string& text : files)
      inputs.push_back({std::to_string(inputs.size() + 1), text});
    if (options.now_us == 0) options.now_us = utc("2026-12-27T12:00:00Z");
    report = ingest::ingest(inputs, options, history, warnings);
  }

  // Returns the records of a log between its first snapshot and its last commit.
  [[nodiscard]] Lines records() const {
    if (!report) return {report.error().text()};
    EXPECT_EQ(history.lines.back(), "end of log");
    return {history.lines.begin() + 1, history.lines.end() - 1};
  }
  // Returns "PATH=VALUE" for each node that has a value.
  [[nodiscard]] Lines values() const {
    if (!report) return {report.error().text()};
    Lines lines;
    for (const auto& [path, node] : history.nodes()) {
      if (!node.value.empty()) lines.push_back(path + '=' + node.value);
    }
    return lines;
  }
  [[nodiscard]] std::string perms(const std::string& path) const {
    return history.nodes().at(path).perms;
  }
  [[nodiscard]] bool has(store::Caveat caveat) const {
    return store::parse_history_source(history.boot_id).has(caveat);
  }

  ReplayedHistory history;
  ingest::Warnings warnings;
  Result<ingest::IngestReport> report;
};

}  // namespace vxs::test
