// Tests for SessionArea: slot allocation, adoption by a successor, and the attribution of crashes.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>

#include "tests/support/daemon/session_area.hh"

namespace vxs::daemon::test {
namespace {

using testing::HasSubstr;

TEST(SessionArea, HeaderFieldsSurviveRestart) {
  auto area = make_area();
  EXPECT_EQ(area->published_seq(), 0U);
  EXPECT_EQ(area->restarts(), 0U);
  area->set_published_seq(42);
  area->set_hash_seed(0x1234);
  area = restart(std::move(area));
  area = restart(std::move(area));
  EXPECT_EQ(area->published_seq(), 42U);
  EXPECT_EQ(area->hash_seed(), 0x1234U);
  EXPECT_EQ(area->restarts(), 2U);
  EXPECT_EQ(area->open_count(), 0U);
  EXPECT_EQ(area->slot_count(), kSmallArea.slots);
}

TEST(SessionArea, DefaultSizeAreaIsSparse) {
  auto area = make_area({});
  EXPECT_LT(allocated_pages(area->fd()), 20U);
  open_slot(*area, 1);
  area = restart(std::move(area));
  EXPECT_NE(find_slot(*area, 1), nullptr);
  EXPECT_LT(allocated_pages(area->fd()), 25U) << "adoption must not touch free slots";
}

TEST(SessionArea, DefaultSizeAreaHasDenseSlotsForAllPossibleDomains) {
  auto area = make_area({});
  for (ConnectionId id = 1; id <= kDomIdFirstReserved; ++id) {
    SessionSlot& slot = open_slot(*area, id, SessionKind::kRing);
    ASSERT_TRUE(slot.output().append("a reply"));
  }
  area = restart(std::move(area));
  EXPECT_EQ(area->ring_count(), kDomIdFirstReserved);
  EXPECT_LT(allocated_pages(area->fd()) * session_layout::kPage / kDomIdFirstReserved, 2100U);
}

TEST(SessionArea, IdleRingsReturnMemoryOfBursts) {
  constexpr ConnectionId kRings = 500;
  auto area = make_area({.slots = 1024, .output_limit = 1 << 20, .log_limit = 1 << 20});
  for (ConnectionId id = 1; id <= kRings; ++id) open_slot(*area, id, SessionKind::kRing);
  const std::uint64_t before = allocated_pages(area->fd());
  const std::string burst = pattern(1, 4000);
  for (SessionSlot* slot : area->open_slots()) {
    ASSERT_EQ(slot->input_buffer(burst.size()).size(), burst.size());
    slot->add_input(burst.size());
    ASSERT_TRUE(slot->output().append(burst));
    ASSERT_TRUE(slot->log().append(burst));
  }
  EXPECT_GE(allocated_pages(area->fd()), before + 3 * kRings);
  for (SessionSlot* slot : area->open_slots()) {
    const std::uint64_t end = burst.size();
    slot->publish({.in_begin = end, .out_end = end, .log_begin = end, .log_end = end});
    slot->discard_sendable();
    slot->output().reclaim_if_drained();
  }
  EXPECT_LE(allocated_pages(area->fd()), before + SessionRegion::kMaxSpare);
}

#if !defined(VXS_ASAN) && !defined(VXS_TSAN)  // they do not work under an address space limit
// The daemon that takes over after a failed live update must find every session intact.
TEST(SessionArea, Bug_FailedAdoptionKeepsSessionThatCannotBeMapped) {
  constexpr std::uint64_t kOutputBytes = 16 << 20;
  auto area = make_area({.slots = 16});
  const std::string output = pattern(1, kOutputBytes);
  SessionSlot& slot = open_slot(*area, 1, SessionKind::kRing);
  ASSERT_TRUE(slot.output().append(output));
  slot.publish({.out_end = kOutputBytes});
  Descriptor first(::dup(area->fd())), second(::dup(area->fd()));
  area.reset();

  std::uint64_t mapped_pages = 0;
  std::ifstream("/proc/self/statm") >> mapped_pages;
  rlimit original{};
  ASSERT_EQ(::getrlimit(RLIMIT_AS, &original), 0);
  const rlimit low{mapped_pages * static_cast<std::uint64_t>(::getpagesize()) + kOutputBytes / 2,
                   original.rlim_max};
  ASSERT_EQ(::setrlimit(RLIMIT_AS, &low), 0);
  const auto failed = SessionArea::adopt(std::move(first), true);
  ASSERT_EQ(::setrlimit(RLIMIT_AS, &original), 0);
  if (failed && find_slot(**failed, 1) != nullptr)
    GTEST_SKIP() << "RLIMIT_AS is not enforced, as under qemu-user";
  ASSERT_FALSE(failed) << "the adoption succeeded without the session";
  EXPECT_THAT(failed.error().message, HasSubstr("cannot map its buffers"));

  area = SessionArea::adopt(std::move(second)).value();
  ASSERT_NE(find_slot(*area, 1), nullptr);
  EXPECT_TRUE(find_slot(*area, 1)->sendable() == output);
}
#endif

TEST(SessionArea, OpenSlotFailsWhenFull) {
  auto area = make_area();
  for (ConnectionId id = 1; id <= kSmallArea.slots; ++id) open_slot(*area, id);
  const auto rejected = area->open_slot({.connection = 99, .peer = {}});
  ASSERT_FALSE(rejected.has_value());
  EXPECT_EQ(rejected.error(), ENOSPC);
  EXPECT_EQ(area->open_slots().size(), kSmallArea.slots);
  area->close_slot(*find_slot(*area, 3));
  EXPECT_EQ(area->open_count(), kSmallArea.slots - 1);
  open_slot(*area, 99);
  area = restart(std::move(area));
  EXPECT_EQ(area->open_count(), kSmallArea.slots);
  EXPECT_EQ(find_slot(*area, 3), nullptr);
  EXPECT_NE(find_slot(*area, 99), nullptr);
}

TEST(SessionArea, ReusedSlotStartsEmpty) {
  auto area = make_area();
  SocketPair pair = make_socket_pair();
  SessionSlot& first = open_slot(*area, 1);
  write_all(pair.peer.get(), "half a requ");
  ASSERT_TRUE(first.receive(pair.local.get()).has_value());
  ASSERT_TRUE(first.output().append(pattern(1, 100'000)));
  ASSERT_TRUE(first.log().append("log"));
  auto progress = first.progress();
  progress.handled = 9;
  progress.out_end = first.output().end();
  progress.log_end = first.log().end();
  first.publish(progress);
  first.set_next_tx(5);
  area->close_slot(first);
  for (const bool restarted : {false, true}) {
    SessionSlot& next = open_slot(*area, restarted ? 3 : 2);
    EXPECT_EQ(next.input(next.progress().in_begin), "");
    EXPECT_EQ(next.output().view(), "");
    EXPECT_EQ(next.log().view(), "");
    EXPECT_EQ(next.progress().handled, 0U);
    EXPECT_EQ(next.next_tx(), 0U);
    area->close_slot(next);
    area = restart(std::move(area));
  }
}

TEST(SessionArea, ClosingSlotsFreesMemory) {
  auto area = make_area({.slots = 100, .output_limit = 1 << 20, .log_limit = 1 << 20});
  const std::uint64_t before = allocated_pages(area->fd());
  for (ConnectionId id = 1; id <= 100; ++id) {
    SessionSlot& slot = open_slot(*area, id);
    ASSERT_TRUE(slot.output().append(pattern(id, 300'000)));
    ASSERT_TRUE(slot.log().append(pattern(id, 50'000)));
  }
  EXPECT_GT(allocated_pages(area->fd()), before + 8000);
  for (SessionSlot* slot : area->open_slots()) area->close_slot(*slot);
  EXPECT_LE(allocated_pages(area->fd()), before + 32 * 6)
      << "only a few slots may stay allocated for reuse";
  area = restart(std::move(area));
  EXPECT_LE(allocated_pages(area->fd()), before);
}

TEST(SessionArea, ConnectionChurnLeaksNoMemory) {
  auto area = make_area();
  std::uint64_t after_first = 0;
  for (ConnectionId id = 1; id <= 2000; ++id) {
    SessionSlot& slot = open_slot(*area, id);
    ASSERT_TRUE(slot.output().append("a reply"));
    area->close_slot(slot);
    if (id == 1) after_first = allocated_pages(area->fd());
    if (id % 500 == 0) area = restart(std::move(area));
  }
  EXPECT_LE(allocated_pages(area->fd()), after_first);
}

TEST(SessionArea, ClosingASlotKeepsTheSlotThatSharesItsPage) {
  constexpr ConnectionId kSlots = 128;
  for (const ConnectionId parity : {0U, 1U}) {
    auto area = make_area({.slots = kSlots, .output_limit = 1 << 16, .log_limit = 1 << 16});
    const std::uint64_t before = allocated_pages(area->fd());
    for (ConnectionId id = 0; id < kSlots; ++id) open_slot(*area, id);
    for (ConnectionId id = parity; id < kSlots; id += 2) area->close_slot(*find_slot(*area, id));
    for (ConnectionId id = 1 - parity; id < kSlots; id += 2) {
      ASSERT_NE(find_slot(*area, id), nullptr) << id;
      area->close_slot(*find_slot(*area, id));
    }
    EXPECT_LE(allocated_pages(area->fd()), before + kSlots / 4) << "only the warm slots remain";
    for (ConnectionId id = 0; id < kSlots; ++id) open_slot(*area, id);
    EXPECT_EQ(area->open_slots().size(), kSlots);
  }
}

TEST(SessionArea, RestartKeepsExactlyThePagesAndCountsOfOpenSlots) {
  auto area = make_area();
  for (ConnectionId id = 0; id < 6; ++id) {
    SessionSlot& slot = open_slot(*area, id, id < 4 ? SessionKind::kRing : SessionKind::kSocket);
    ASSERT_TRUE(slot.output().append(pattern(id, 8192)) && slot.log().append(pattern(id, 4096)));
    slot.publish({.out_end = 8192, .log_end = 4096});
  }
  for (const ConnectionId id : {0U, 1U, 4U}) area->close_slot(*find_slot(*area, id));
  EXPECT_EQ(area->ring_count(), 2U);
  area = restart(std::move(area));
  EXPECT_EQ(std::pair(area->open_count(), area->ring_count()), std::pair(3U, 2U));
  // The header and the states, two pages of blocks, and the streams.
  EXPECT_EQ(allocated_pages(area->fd()), 2 + 2 + 3 * 3U);
  for (const SessionSlot* slot : area->open_slots()) {
    EXPECT_TRUE(slot->sendable() == pattern(slot->connection(), 8192));
    EXPECT_TRUE(slot->log().view() == pattern(slot->connection(), 4096));
  }
}

TEST(SessionArea, DimensionsAreClampedToWhatCanBeAdopted) {
  using namespace session_layout;
  const auto dimensions = [](const SessionArea::Options& options) {
    const Geometry geometry = RawArea(restart(make_area(options))->fd()).geometry();
    return std::tuple(geometry.slots, geometry.output_limit, geometry.log_limit);
  };
  EXPECT_EQ(dimensions({0, 0, kMaxLimit + 1}), std::tuple(1, kMinLimit, kMaxLimit));
  EXPECT_EQ(dimensions({1, kMaxLimit, kMinLimit + 1}), std::tuple(1, kMaxLimit, kMinLimit + kPage));
  EXPECT_EQ(dimensions({kMaxSlots + 1, 0, 0}), std::tuple(kMaxSlots, kMinLimit, kMinLimit));
}

TEST(SessionArea, FileCanBeNeitherResizedNorInheritedByOtherPrograms) {
  const auto area = make_area();
  EXPECT_NE(::ftruncate(area->fd(), 0), 0);
  EXPECT_NE(::ftruncate(area->fd(), off_t{1} << 40), 0);
  EXPECT_NE(::fcntl(area->fd(), F_ADD_SEALS, F_SEAL_FUTURE_WRITE), 0);
  EXPECT_EQ(::fcntl(area->fd(), F_GETFD), FD_CLOEXEC);
}

TEST(SessionArea, DestructorUnmapsEverything) {
  const auto mappings = [] {
    int count = 0;
    std::ifstream maps("/proc/self/maps");
    for (std::string line; std::getline(maps, line);) count += line.find("wire-area") != line.npos;
    return count;
  };
  const int before = mappings();
  auto area = make_area();
  ASSERT_TRUE(open_slot(*area, 1).output().append(pattern(1, 10'000)));
  EXPECT_EQ(mappings(), before + 2);
  area.reset();
  EXPECT_EQ(mappings(), before);
}

// --- Crashes per domain ------------------------------------------------------------

class SessionCrashes : public testing::Test {
 protected:
  /// Returns whether the crash is contained.
  bool crash(DomId domid, Work work = Work::kServing) {
    ledger.switch_to(domid, work);
    const CrashLedger::Crash counted = ledger.count_previous_exit(true).value();
    EXPECT_EQ(std::pair(counted.domid, counted.work), std::pair(domid, work));
    return counted.is_contained;
  }
  session_layout::CrashTable table{};
  CrashLedger ledger{table};
};

TEST_F(SessionCrashes, OnlyAnOwnFaultDuringWorkCountsAndOnlyOnce) {
  EXPECT_FALSE(ledger.count_previous_exit(true));
  ledger.switch_to(5, Work::kServing);
  ledger.fault_flag() = 1;
  EXPECT_FALSE(ledger.count_previous_exit(false));
  EXPECT_EQ(ledger.fault_flag(), 0U);
  EXPECT_EQ(ledger.current_domain(), CrashLedger::kHost);
  EXPECT_FALSE(ledger.count_previous_exit(true));
  EXPECT_EQ(ledger.count(5) + ledger.count(CrashLedger::kHost), 0U);
}

TEST_F(SessionCrashes, EachKindOfWorkIsAbandonedWhenItCrashesAtOrBeyondTheLimit) {
  EXPECT_TRUE(crash(5, Work::kEvents));
  EXPECT_FALSE(ledger.is_abandoned(5, Work::kEvents));
  for (const Work work : {Work::kServing, Work::kCleanUp, Work::kEvents}) {
    EXPECT_FALSE(ledger.is_abandoned(5, work));
    EXPECT_TRUE(crash(5, work));
    EXPECT_TRUE(ledger.is_abandoned(5, work));
    EXPECT_FALSE(ledger.is_abandoned(6, work));
  }
  for (int i = 0; i < 300; ++i) ASSERT_FALSE(crash(5));
  EXPECT_EQ(ledger.count(5), 255U);
  ledger.forget(5);
  EXPECT_TRUE(crash(5));
  EXPECT_EQ(ledger.count(5), 1U);
  EXPECT_FALSE(ledger.is_abandoned(5, Work::kServing));
}

TEST_F(SessionCrashes, FullTableReusesFreeEntriesAndThenThoseOfDisabledGuests) {
  const auto capacity = static_cast<DomId>(std::size(table.entries));
  for (DomId domid = 1; domid <= capacity; ++domid) crash(domid);
  crash(10);
  ledger.forget(20);
  crash(2000);
  EXPECT_EQ(ledger.count(10), 2U);
  crash(2001);
  for (DomId domid = 1; domid <= capacity; ++domid)
    ASSERT_EQ(ledger.count(domid), domid == 10 || domid == 20 ? 0U : 1U) << domid;
  EXPECT_EQ(ledger.count(2000) + ledger.count(2001), 2U);
}

// --- Poison request detection ------------------------------------------------------

class SessionPoison : public testing::Test {
 protected:
  void crash_and_restart() { area_ = restart(std::move(area_)); }
  SessionSlot& slot() { return *find_slot(*area_, 5); }
  void publish_handled(std::uint64_t ordinal) {
    auto progress = slot().progress();
    progress.handled = ordinal;
    slot().publish(progress);
  }
  void SetUp() override {
    open_slot(*area_, 4);
    open_slot(*area_, 5);
  }
  std::unique_ptr<SessionArea> area_ = make_area();
};

TEST_F(SessionPoison, CountsCrashesInSameRequest) {
  publish_handled(7);
  for (unsigned crashes = 1; crashes <= 20; ++crashes) {
    area_->begin_request(slot(), 8);
    crash_and_restart();
    ASSERT_TRUE(area_->crash().has_value());
    EXPECT_EQ(area_->crash()->slot, slot().index());
    EXPECT_EQ(area_->crash()->ordinal, 8U);
    EXPECT_EQ(area_->crash()->count, std::min(crashes, 15U));
  }
}

TEST_F(SessionPoison, IgnoresCrashesOutsideRequests) {
  area_->begin_request(slot(), 1);
  area_->end_request();
  crash_and_restart();
  EXPECT_FALSE(area_->crash().has_value());
  area_->begin_request(slot(), 1);
  publish_handled(1);
  crash_and_restart();
  EXPECT_FALSE(area_->crash().has_value())
      << "the reply was published, so the request is not executed again";
}

TEST_F(SessionPoison, IgnoresCrashesDuringRecovery) {
  area_->begin_request(slot(), 1);
  for (int i = 0; i < 5; ++i) {
    crash_and_restart();
    EXPECT_EQ(area_->crash()->count, 1U);
  }
}

TEST_F(SessionPoison, DifferentRequestResetsCount) {
  area_->begin_request(slot(), 1);
  crash_and_restart();
  area_->begin_request(slot(), 2);
  crash_and_restart();
  EXPECT_EQ(area_->crash()->ordinal, 2U);
  EXPECT_EQ(area_->crash()->count, 1U);
  area_->begin_request(*find_slot(*area_, 4), 2);
  crash_and_restart();
  EXPECT_EQ(area_->crash()->slot, find_slot(*area_, 4)->index());
  EXPECT_EQ(area_->crash()->count, 1U);
}

TEST_F(SessionPoison, ClosingConnectionClearsCrashRecord) {
  area_->begin_request(slot(), 1);
  crash_and_restart();
  area_->close_slot(slot());
  EXPECT_FALSE(area_->crash().has_value());
  crash_and_restart();
  EXPECT_FALSE(area_->crash().has_value());
}

TEST_F(SessionPoison, HandlesOrdinalsBeyondFortyBits) {
  const std::uint64_t last = (std::uint64_t{3} << 40) - 1;
  publish_handled(last);
  area_->begin_request(slot(), last + 1);
  crash_and_restart();
  ASSERT_TRUE(area_->crash().has_value());
  EXPECT_EQ(area_->crash()->ordinal, last + 1);
}

// --- Invalid areas -----------------------------------------------------------------

std::string adopt_error(int fd) {
  const auto area = SessionArea::adopt(Descriptor(::dup(fd)));
  return area ? "" : area.error().message;
}

TEST(SessionAreaAdopt, RejectsUnsealedFile) {
  const Descriptor file(::open("/dev/zero", O_RDWR | O_CLOEXEC));
  EXPECT_THAT(adopt_error(file.get()), HasSubstr("not a sealed memfd"));
  const Descriptor unsealed(::memfd_create("test", MFD_CLOEXEC | MFD_ALLOW_SEALING));
  EXPECT_THAT(adopt_error(unsealed.get()), HasSubstr("not a sealed memfd"));
  ASSERT_EQ(::fcntl(unsealed.get(), F_ADD_SEALS, F_SEAL_GROW), 0);
  EXPECT_THAT(adopt_error(unsealed.get()), HasSubstr("not a sealed memfd")) << "it can shrink";
  EXPECT_THAT(adopt_error(-1), HasSubstr("not a sealed memfd"));
}

TEST(SessionAreaAdopt, RejectsUnrelatedMemfd) {
  const Descriptor other(::memfd_create("test", MFD_CLOEXEC | MFD_ALLOW_SEALING));
  ASSERT_EQ(::fcntl(other.get(), F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW), 0);
  EXPECT_NE(adopt_error(other.get()), "");
}

TEST(SessionAreaAdopt, RejectsCorruptHeader) {
  const auto area = make_area();
  const RawArea raw(area->fd());
  const auto original = raw.header();
  EXPECT_EQ(adopt_error(area->fd()), "");
  raw.header().magic ^= 1;
  EXPECT_THAT(adopt_error(area->fd()), HasSubstr("not a session area"));
  raw.header() = original;
  raw.header().version = 5;  // predates the first release
  EXPECT_THAT(adopt_error(area->fd()), HasSubstr("unsupported layout version"));
  raw.header().version = session_layout::kVersion + 1;
  EXPECT_THAT(adopt_error(area->fd()), HasSubstr("unsupported layout version"));
  raw.header() = original;
  raw.header().slots += 1;
  EXPECT_THAT(adopt_error(area->fd()), HasSubstr("corrupt header"));
  raw.header().checksum = session_layout::checksum(raw.header());
  EXPECT_THAT(adopt_error(area->fd()), HasSubstr("size does not match"));
  raw.header() = original;
  EXPECT_EQ(adopt_error(area->fd()), "");
}

TEST(SessionAreaAdopt, RejectsInvalidDimensionsDespiteAValidChecksum) {
  using namespace session_layout;
  const auto area = make_area();
  const RawArea raw(area->fd());
  const auto error_with = [&](auto Header::*field, std::uint64_t value) {
    const Header original = raw.header();
    raw.header().*field = static_cast<std::remove_cvref_t<decltype(original.*field)>>(value);
    raw.header().checksum = checksum(raw.header());
    const std::string error = adopt_error(area->fd());
    raw.header() = original;
    return error;
  };
  EXPECT_THAT(error_with(&Header::control_size, sizeof(Control) + 8), HasSubstr("layout version"));
  EXPECT_THAT(error_with(&Header::slots, 0), HasSubstr("corrupt header"));
  EXPECT_THAT(error_with(&Header::slots, kMaxSlots + 1), HasSubstr("corrupt header"));
  for (const auto limit : {&Header::output_limit, &Header::log_limit}) {
    EXPECT_THAT(error_with(limit, kMinLimit - 1), HasSubstr("corrupt header"));
    EXPECT_THAT(error_with(limit, kMaxLimit + 1), HasSubstr("corrupt header"));
  }
}

}  // namespace
}  // namespace vxs::daemon::test
