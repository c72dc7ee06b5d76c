#include "tests/crash/preserved/reply_checks.hh"

#include "tests/crash/preserved/shared_state.hh"

namespace vxs::test::preserved {

std::string check_status(const support::Frame& reply, const std::string& error) {
  if (reply.error() != error) return "expected " + (error.empty() ? "OK" : error);
  if (!reply.is_error() && reply.payload != std::string("OK\0", 3)) return "malformed OK reply";
  return "";
}

std::string check_transaction_start(const support::Frame& reply, std::uint32_t& tx_id) {
  if (reply.is_error() || !reply.payload.ends_with('\0')) return "expected a transaction ID";
  const auto id = parse_decimal(reply.payload.substr(0, reply.payload.size() - 1));
  if (id <= 0) return "invalid transaction ID";
  tx_id = static_cast<std::uint32_t>(id);
  return "";
}

}  // namespace vxs::test::preserved
