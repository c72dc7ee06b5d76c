// A fake Limits implementation whose quotas and usage are public fields.
#pragma once

#include <optional>

#include "transactions/limits.hh"

namespace vxs::transactions::test {

class FakeLimits final : public Limits {
 public:
  std::uint64_t max_nodes = 0, max_node_size = 0, max_transaction_nodes = 0, max_memory = 0;
  std::uint64_t owned_nodes = 0, used_memory = 0;
  std::uint64_t max_requests = 0;
  int exceeded_count = 0;
  std::uint64_t nodes() const noexcept override { return max_nodes; }
  std::uint64_t node_size() const noexcept override { return max_node_size; }
  std::uint64_t transaction_nodes() const noexcept override { return max_transaction_nodes; }
  std::uint64_t transaction_requests() const noexcept override { return max_requests; }
  std::uint64_t nodes_owned() const noexcept override { return owned_nodes; }
  std::optional<Owner> exhausted_owner{};  // an owner whose memory quota is exhausted
  bool has_memory(const Owner& owner, std::uint64_t bytes) const noexcept override {
    if (exhausted_owner == owner) return bytes == 0;
    return max_memory == 0 || used_memory + bytes <= max_memory;
  }
  void charge_transaction(std::uint64_t bytes) override { used_memory += bytes; }
  void record_peak(Resource, std::uint64_t) noexcept override {}
  void record_exceeded(Resource, const Owner&) override { ++exceeded_count; }
};

}  // namespace vxs::transactions::test
