#pragma once
// The behaviour of a closed-loop client: a sequence of operations, each consisting of one or more
// requests. The generator owns its scripts and calls them from a single thread.

#include <string>

#include "tests/bench/wire.hh"

namespace vxs::bench {

enum class Step {
  kContinue,  // The operation has more requests.
  kRetry,     // The operation resumes from an earlier request after EAGAIN.
  kDone,      // The operation is complete, and another may start.
};

class Script {
 public:
  virtual ~Script() = default;
  // Appends the next request to `out`. Returns false, without appending anything, if there are no
  // more operations.
  virtual bool next_request(std::string& out) = 0;
  // Handles the reply to the last request. Throws BenchError if the reply is unexpected.
  virtual Step on_reply(const Reply& reply) = 0;
};

}  // namespace vxs::bench
