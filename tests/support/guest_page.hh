// A ring page (A15), for use by either end. Any field can be read or written at any time. GuestPage
// does not own the mapping.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

namespace vxs::support {

constexpr uint32_t kRingSize = 1024;

class GuestPage {
 public:
  enum Field : size_t {
    kReqCons = 2048,
    kReqProd = 2052,
    kRspCons = 2056,
    kRspProd = 2060,
    kFeatures = 2064,
    kConnection = 2068,
    kError = 2072,
    kEvtchnPort = 2076,
  };

  explicit GuestPage(void* page) : page_(static_cast<char*>(page)) {}

  [[nodiscard]] uint32_t get(Field field) const { return at(field).load(); }
  void set(Field field, uint32_t value) { at(field).store(value); }

  // The request ring occupies bytes [0, 1024) and the response ring [1024, 2048).
  [[nodiscard]] char* requests() const { return page_; }
  [[nodiscard]] char* responses() const { return page_ + kRingSize; }
  [[nodiscard]] char* bytes() const { return page_; }

  // Each function copies as many bytes as the ring allows, advances its index and returns the
  // count. It returns nullopt if the indices are invalid. Reads append to `bytes`.
  std::optional<size_t> write_requests(std::string_view bytes) {
    return write(requests(), kReqCons, kReqProd, bytes);
  }
  std::optional<size_t> write_responses(std::string_view bytes) {
    return write(responses(), kRspCons, kRspProd, bytes);
  }
  std::optional<size_t> read_requests(std::string& bytes) {
    return read(requests(), kReqCons, kReqProd, bytes);
  }
  std::optional<size_t> read_responses(std::string& bytes) {
    return read(responses(), kRspCons, kRspProd, bytes);
  }

 private:
  std::optional<size_t> write(char* ring, Field consumer, Field producer, std::string_view bytes) {
    const uint32_t start = get(producer);
    const uint32_t used = start - get(consumer);
    if (used > kRingSize) return std::nullopt;
    bytes = bytes.substr(0, kRingSize - used);
    if (bytes.empty()) return 0;
    const size_t before_wrap = bytes.copy(ring + start % kRingSize, kRingSize - start % kRingSize);
    bytes.copy(ring, kRingSize, before_wrap);
    set(producer, start + static_cast<uint32_t>(bytes.size()));
    return bytes.size();
  }

  std::optional<size_t> read(const char* ring, Field consumer, Field producer, std::string& bytes) {
    const uint32_t start = get(consumer);
    const uint32_t count = get(producer) - start;
    if (count > kRingSize) return std::nullopt;
    if (count == 0) return 0;
    const uint32_t before_wrap = std::min(count, kRingSize - start % kRingSize);
    bytes.append(ring + start % kRingSize, before_wrap).append(ring, count - before_wrap);
    set(consumer, start + count);
    return count;
  }

  [[nodiscard]] std::atomic_ref<uint32_t> at(Field field) const {
    return std::atomic_ref<uint32_t>(*reinterpret_cast<uint32_t*>(page_ + field));
  }

  char* page_;
};

}  // namespace vxs::support
