// The guest's view of a ring page (A15). Any field can be read or written at any time. GuestPage
// does not own the mapping.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>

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

 private:
  [[nodiscard]] std::atomic_ref<uint32_t> at(Field field) const {
    return std::atomic_ref<uint32_t>(*reinterpret_cast<uint32_t*>(page_ + field));
  }

  char* page_;
};

}  // namespace vxs::support
