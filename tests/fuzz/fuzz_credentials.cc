// Fuzzes the masking of credentials, which parses every value that a guest writes.
#include <cstddef>
#include <string>
#include <string_view>

#include "protocol/credentials.hh"
#include "tests/fuzz/check.hh"

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using vxs::fuzz::check;
  namespace protocol = vxs::protocol;
  const std::string_view value(reinterpret_cast<const char*>(data), size);
  const std::size_t max_bytes = (size + 1) * (protocol::kMask.size() + 1);
  for (const auto forms : {protocol::kDiskForms, protocol::kGeneralForms, protocol::kAllForms}) {
    if (const auto masked = protocol::mask_credentials(value, forms)) {
      check(protocol::may_contain_credentials(value), "the fast check must miss nothing");
      check(masked->find(protocol::kMask) != std::string::npos, "a masked value must show that");
      check(masked->size() <= max_bytes, "a masked value must be bounded");
    }
    check(protocol::mask_displayed_credentials(value, forms).size() <= max_bytes,
          "a masked line must be bounded");
  }
  return 0;
}
