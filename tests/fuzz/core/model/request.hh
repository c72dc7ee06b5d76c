// Parses requests for the model, independently of protocol/ (conformance B and C).
#pragma once

#include <optional>

#include "store/base/result.hh"
#include "tests/fuzz/core/model/watcher.hh"

namespace vxs::fuzz {

struct Request {
  Request(const protocol::Header& header, std::string_view bytes);

  /// Returns the argument at `index` if it is a decimal domid.
  [[nodiscard]] std::optional<DomId> domid(std::size_t index) const;
  [[nodiscard]] bool has_one_argument() const {
    return arguments.size() == 1 && payload.back() == 0;
  }
  /// Returns nullopt unless the request reads or writes a node.
  [[nodiscard]] std::optional<OperationKind> operation_kind() const;

  MessageType type;
  TxId transaction;
  std::string payload;
  std::vector<std::string> arguments;  ///< the NUL-terminated strings in the payload
};

/// Who sent a request. The domid of all privileged clients is 0.
struct Sender {
  DomId domid = 0;
  std::uint32_t features = 0;
};

/// The error of these functions is the correct reply.
[[nodiscard]] Result<Operation, Reply> parse_operation(const World& world, Sender sender,
                                                       const Request& request);
[[nodiscard]] Result<Watch, Reply> parse_watch(const World& world, Sender sender,
                                               const Request& request);

}  // namespace vxs::fuzz
