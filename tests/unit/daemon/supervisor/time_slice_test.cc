#include "daemon/supervisor/time_slice.hh"

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cstdint>
#include <thread>

namespace vxs::supervisor {
namespace {

/// Returns sched_attr::sched_runtime of the calling thread. It is 0 before Linux 6.12.
std::uint64_t own_slice_ns() {
  std::array<std::uint64_t, 6> attributes{};
  (void)::syscall(SYS_sched_getattr, 0, attributes.data(), sizeof attributes, 0);
  return attributes[3];
}

// The settings belong to a thread, so each test uses a new one.

TEST(TimeSlice, AppliesOnlyToTheCallerAndKeepsItsNiceValue) {
  std::thread([] {
    constexpr int kNice = 19;
    ASSERT_EQ(::setpriority(PRIO_PROCESS, 0, kNice), 0);
    const std::uint64_t initial = own_slice_ns();
    const bool is_supported = initial != 0 && ::sched_getscheduler(0) == SCHED_OTHER;
    set_time_slice(kShortTimeSlice);
    EXPECT_EQ(own_slice_ns(), is_supported ? 100'000 : initial);
    std::thread([&] {
      EXPECT_EQ(own_slice_ns(), initial);
      EXPECT_EQ(::getpriority(PRIO_PROCESS, 0), kNice);
    }).join();
    set_time_slice(kDefaultTimeSlice);
    EXPECT_EQ(own_slice_ns(), initial);
  }).join();
}

TEST(TimeSlice, LeavesAnotherPolicyAlone) {
  std::thread([] {
    const sched_param parameters{};
    ASSERT_EQ(::sched_setscheduler(0, SCHED_IDLE, &parameters), 0);
    set_time_slice(kShortTimeSlice);
    EXPECT_EQ(::sched_getscheduler(0), SCHED_IDLE);
  }).join();
}

}  // namespace
}  // namespace vxs::supervisor
