// Owns the limits of one command's answer, and derives their text, their JSON and the exit status.
//
// Status 0 claims that the answer is true. A command therefore gets status 5 if its source lacks
// the moment or the value on which the answer depends. It need not ask for that: open_history()
// and the readers report here, and an answer is about the present unless select_moment() has
// chosen another moment.
#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/limit.hh"
#include "tools/vxs/context/source_options.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

using store::reader::Limit;

class Limits {
 public:
  /// `common` and `out` must outlive this object.
  Limits(const CommonOptions& common, Output& out, Claim claim)
      : common_(common), out_(out), claim_(claim) {}

  /// Prints the limit on stderr, after the output so far. With --json, keeps its object for
  /// flush(). Ignores a repetition.
  void add(const Limit& limit);
  /// Adds a finished JSON line that describes the source.
  void add_object(std::string line) { objects_.push_back(std::move(line)); }

  /// An answer depends on the present, unless only depend_on_past() has been called.
  void depend_on_present() noexcept { depends_on_present_ = true; }
  void depend_on_past() noexcept { depends_on_past_ = true; }

  [[nodiscard]] bool claims_state() const noexcept { return claim_ == Claim::kState; }
  /// Returns the first limit that makes the answer unknown, or null.
  [[nodiscard]] const Limit* decisive() const;
  /// Returns the exit status for an error of the kind kNotFound.
  [[nodiscard]] int status_of_absence(const Error& error) const;

  /// Writes the pending JSON objects. A command that never ends must call it.
  void flush();
  /// Completes the output of a command that has returned `exit_code`, and returns the exit status.
  [[nodiscard]] int finish(int exit_code);

 private:
  [[nodiscard]] bool is_decisive(const Limit& limit) const;
  void print(const Limit& limit);

  const CommonOptions& common_;
  Output& out_;
  Claim claim_;
  bool depends_on_present_ = false, depends_on_past_ = false;
  std::vector<Limit> doubts_;     ///< Those that can make an answer unknown.
  std::vector<Limit> unprinted_;  ///< Those that only have an object so far.
  std::vector<std::string> objects_;
  std::set<std::string> messages_;
};

}  // namespace vxs::tools
