// Reply checks shared by the soak workloads. Each returns an error message, or "" if the reply is
// correct.
#pragma once

#include <cstdint>
#include <string>

#include "tests/support/frame_client.hh"

namespace vxs::test::preserved {

// Expects the error named `error`. If `error` is "", expects "OK" with its terminating NUL (B0.5).
std::string check_status(const support::Frame& reply, const std::string& error);

// Checks the reply to TRANSACTION_START and stores the transaction ID in `tx_id`.
std::string check_transaction_start(const support::Frame& reply, std::uint32_t& tx_id);

}  // namespace vxs::test::preserved
