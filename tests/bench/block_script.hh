#pragma once
// A Script that sends blocks of requests, each of which may be wrapped in a transaction.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "tests/bench/script.hh"

namespace vxs::bench {

struct BlockRequest {
  MessageType type = MessageType::kRead;
  std::string body;
};

// A sequence of requests. If `transactional` is set, the block is wrapped in TRANSACTION_START and
// TRANSACTION_END, and is retried if the commit fails with EAGAIN. ENOENT and EEXIST are not
// treated as failures, because toolstacks probe for and remove nodes that may not exist.
struct Block {
  bool transactional = false;
  std::vector<BlockRequest> requests;

  // Returns the number of requests sent, assuming no retries.
  [[nodiscard]] std::size_t request_count() const {
    return requests.size() + (transactional ? 2 : 0);
  }
};

// Executes a list of blocks as one operation, then calls next_blocks() for the next list.
class BlockScript : public Script {
 public:
  bool next_request(std::string& out) final;
  Step on_reply(const Reply& reply) final;

 protected:
  // Returns the blocks of the next operation, or an empty list if the script is finished.
  virtual std::vector<Block> next_blocks() = 0;

 private:
  enum class Phase { kStart, kBody, kEnd };

  // Prepares to send the current block from its beginning.
  void enter_block();
  // Advances to the next block. Returns Step::kDone if the operation has no more blocks.
  Step finish_block();

  std::vector<Block> blocks_;
  std::size_t block_ = 0;
  std::size_t request_ = 0;
  Phase phase_ = Phase::kBody;
  std::uint32_t transaction_ = 0;
};

}  // namespace vxs::bench
