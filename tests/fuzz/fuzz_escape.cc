// Fuzzes escaping and unescaping. The input is used both as raw bytes and as escaped text.
#include <string>
#include <string_view>

#include "protocol/escape.hh"
#include "tests/fuzz/check.hh"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using vxs::fuzz::check;
  using namespace vxs::protocol;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const std::string text = escaped(bytes);
  check(text.size() <= 4 * bytes.size(), "each byte must expand to at most four");
  for (const char c : text) check(c >= ' ' && c <= '~', "the output must be printable ASCII");
  check(unescape(text) == bytes, "unescape() must invert escaped()");
  if (const auto raw = unescape(bytes)) {
    check(raw->size() <= bytes.size(), "unescaping must not increase the length");
    check(unescape(escaped(*raw)) == raw, "unescaped bytes must round-trip");
  }
  return 0;
}
