// Applies random operations to a slot, with a restart every few steps, and compares the slot with a
// reference model.
#include <gtest/gtest.h>

#include <random>

#include "tests/support/daemon/session_area.hh"

namespace vxs::daemon::test {
namespace {

/// Model of a stream. `bytes` starts at position `begin`, and is published up to position
/// `published`.
struct StreamModel {
  std::uint64_t begin = 0;
  std::string bytes;
  std::uint64_t published = 0;
  [[nodiscard]] std::uint64_t end() const { return begin + bytes.size(); }
  void discard_before(std::uint64_t position) {
    bytes.erase(0, position - begin);
    begin = position;
  }
};

class RandomWalk {
 public:
  explicit RandomWalk(std::uint64_t seed) : random_(seed) { open_slot(*area_, 1); }

  void step() {
    switch (random_() % 14) {
      case 0:
      case 1:
        return append(slot().output(), output_);
      case 2:
        return append(slot().log(), log_);
      case 3:
        return truncate(slot().output(), output_);
      case 4:
        return rewrite(slot().output(), output_, sent_);
      case 5:
        return rewrite(slot().log(), log_, log_.begin);
      case 6:
      case 7:
        return publish();
      case 8:
        return receive();
      case 9:
      case 10:
        return send();
      case 11:
      case 12:
        return slot().output().reclaim_if_drained();
      default:
        return crash_and_restart();
    }
  }
  void check() {
    const auto progress = slot().progress();
    check(slot().output(), output_, sent_);
    check(slot().log(), log_, log_.published == log_.begin ? log_.end() : log_.begin);
    ASSERT_EQ(slot().sent(), sent_);
    ASSERT_EQ(
        slot().sendable(),
        std::string_view(output_.bytes).substr(sent_ - output_.begin, output_.published - sent_));
    ASSERT_EQ(progress.handled, handled_);
    ASSERT_EQ(slot().input(progress.in_begin), input_);
  }

 private:
  SessionSlot& slot() { return *find_slot(*area_, 1); }
  std::size_t random_size() { return random_() % 8 == 0 ? random_() % 60'000 : random_() % 300; }
  void check(const SessionStream& stream, const StreamModel& model, std::uint64_t consumed) {
    ASSERT_EQ(stream.end(), model.end());
    // The stream may or may not have discarded the consumed bytes.
    ASSERT_LE(stream.begin(), std::max(consumed, model.begin));
    const auto from = std::max(stream.begin(), model.begin);
    ASSERT_EQ(stream.view(from, stream.end()),
              std::string_view(model.bytes).substr(from - model.begin));
    ASSERT_EQ(stream.published_end(), model.published);
  }
  void append(SessionStream& stream, StreamModel& model) {
    const std::string bytes = pattern(random_(), random_size());
    if (stream.size() + bytes.size() > 200'000) return;
    ASSERT_TRUE(stream.append(bytes));
    model.bytes += bytes;
  }
  void truncate(SessionStream& stream, StreamModel& model) {
    const auto position = random_between(model.published, model.end());
    stream.truncate(position);
    model.bytes.resize(position - model.begin);
  }
  void rewrite(SessionStream& stream, StreamModel& model, std::uint64_t consumed) {
    const auto from = random_between(std::max(consumed, stream.begin()), model.end());
    std::string content = pattern(random_(), random_() % 500);
    const auto tail = random_between(from, model.end());
    if (random_() % 2 == 0) content = model.bytes.substr(tail - model.begin);
    const auto end =
        from > model.published ? model.published : random_between(from, from + content.size());
    // Sometimes pass content that aliases the stream's own memory.
    const bool aliased = content == stream.view(tail, stream.end());
    ASSERT_TRUE(stream.rewrite(from, aliased ? stream.view(tail, stream.end()) : content, end));
    model.bytes.replace(from - model.begin, std::string::npos, content);
    model.published = end;
  }
  void publish() {
    auto progress = slot().progress();
    const auto consumed = random_between(0, input_.size());
    progress.in_begin += consumed;
    progress.handled += random_() % 3;
    progress.out_begin = random_between(progress.out_begin, sent_);
    progress.out_end = random_between(output_.published, output_.end());
    progress.log_end = random_between(log_.published, log_.end());
    progress.log_begin = random_() % 3 == 0 ? progress.log_end : progress.log_begin;
    slot().publish(progress);
    input_.erase(0, consumed);
    handled_ = progress.handled;
    output_.discard_before(progress.out_begin);
    output_.published = progress.out_end;
    log_.discard_before(progress.log_begin);
    log_.published = progress.log_end;
  }
  void receive() {
    const std::string bytes = pattern(random_(), random_() % 9000);
    if (!bytes.empty()) write_all(pair_.peer.get(), bytes);
    unreceived_ += bytes;
    const auto count = slot().receive(pair_.local.get());
    if (!count) return;
    input_ += unreceived_.substr(0, *count);
    unreceived_.erase(0, *count);
  }
  void send() {
    const auto count = slot().send(pair_.local.get());
    if (random_() % 2 == 0 || !count) {
      if (count) sent_ += *count;
    } else {
      sent_ += *count;
      slot().discard_sendable();
      sent_ = output_.published;
    }
    read_all(pair_.peer.get());
  }
  void crash_and_restart() {
    area_ = restart(std::move(area_));
    ASSERT_TRUE(slot().attach(pair_.local.get()).has_value());
    for (StreamModel* stream : {&output_, &log_}) {
      stream->bytes.resize(stream->published - stream->begin);
    }
  }
  std::uint64_t random_between(std::uint64_t low, std::uint64_t high) {
    switch (random_() % 4) {
      case 0:
        return low;
      case 1:
        return high;
      default:
        return low + random_() % (high - low + 1);
    }
  }

  std::mt19937_64 random_;
  std::unique_ptr<SessionArea> area_ = make_area();
  SocketPair pair_ = make_socket_pair();
  StreamModel output_;
  StreamModel log_;
  std::uint64_t sent_ = 0;
  std::string input_;
  std::string unreceived_;
  std::uint64_t handled_ = 0;
};

TEST(SessionModel, SuccessorSeesExactlyThePublishedState) {
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    RandomWalk walk(seed);
    for (int i = 0; i < 500; ++i) {
      walk.step();
      walk.check();
      if (testing::Test::HasFatalFailure()) FAIL() << "seed " << seed << ", step " << i;
    }
  }
}

}  // namespace
}  // namespace vxs::daemon::test
