// Tests that CommitMessage::format() and CommitMessage::parse() are inverses of each other.
#include "store/history/format/commit_message.hh"

#include <gtest/gtest.h>

#include <deque>
#include <random>
#include <string>
#include <vector>

#include "protocol/escape.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/message_builder.hh"

namespace vxs::store {
namespace {

/// Generates messages whose text fields are escaped forms of hostile input.
class MessageGenerator {
 public:
  CommitMessage message() {
    texts_.clear();
    CommitMessage message{
        .subject = text(),
        .seq = maybe(number()),
        .after_seq = maybe(number()),
        .time_us = maybe(time()),
        .domain = maybe(domain()),
        .incarnation = maybe(number()),
        .connection = connection(),
        .started_by = text(),
        .transaction = maybe(number()),
        .base_seq = maybe(number()),
        .base_used = maybe(number()),
        .details = details(),
        .outcome = maybe(OutcomeTrailer{static_cast<AttemptOutcome>(random_() % 5), text()}),
        .range = maybe(RecordRange{number(), number(), flip(), number()}),
        .conflict = maybe(conflict()),
        .split = text(),
        .marker = text(),
        .gap = maybe(RecordRange{number(), number()}),
        .missing_changes = maybe(number()),
        .reason = text(),
        .boot_id = text()};
    add_requests(message);
    while (flip()) {
      message.records.push_back({number(), maybe(time()), maybe(domain()), maybe(number()),
                                 maybe(time()), maybe(number()), maybe(number()), connection(),
                                 text(), message.requests.size(), details(), text()});
      add_requests(message);
    }
    message.domain_event = text();
    while (flip()) message.became_directories.push_back(path());
    if (flip()) message.other_lines.push_back({0, keep("X-Future: " + std::string(text()))});
    return message;
  }

  /// Returns random bytes mixed with fragments of the message syntax.
  std::string hostile_bytes() {
    static const std::vector<std::string> kFragments{"\n",
                                                     "\n\n",
                                                     " ",
                                                     "\nSeq: 7",
                                                     "\nRecord: 1 ",
                                                     "\nRequest: rm /",
                                                     "\nBoot: b",
                                                     ": ",
                                                     "→",
                                                     " ×12",
                                                     " command=x",
                                                     "connection=3",
                                                     "… and 3 more",
                                                     "\nSquashed: 1..2",
                                                     "\\",
                                                     "\"",
                                                     "+",
                                                     "\x1b[31m",
                                                     "\nGap: 1..",
                                                     "99999999999999999999"};
    std::string bytes;
    for (auto count = random_() % 8; count > 0; --count) {
      bytes += flip() ? kFragments[random_() % kFragments.size()]
                      : std::string(1, static_cast<char>(random_()));
    }
    return bytes;
  }

 private:
  bool flip() { return random_() % 2 == 0; }
  std::uint64_t number() { return flip() ? random_() % 3 : random_(); }
  std::int64_t time() { return static_cast<std::int64_t>(random_() % 4'000'000'000'000'000); }
  template <typename T>
  std::optional<T> maybe(T value) {
    return flip() ? std::optional(value) : std::nullopt;
  }
  std::string_view keep(std::string text) { return texts_.emplace_back(std::move(text)); }
  std::string_view text() { return keep(protocol::escaped(hostile_bytes())); }
  /// Xenstore paths cannot contain spaces.
  std::string_view path() {
    std::string path = '/' + protocol::escaped(hostile_bytes());
    std::erase(path, ' ');
    return keep(path);
  }
  DomainTrailer domain() {
    if (flip()) return {.domid = static_cast<DomId>(random_())};
    return {.kind = flip() ? DomainTrailer::Kind::kDaemon : DomainTrailer::Kind::kMultiple};
  }
  ConnectionTrailer connection() {
    return flip() ? ConnectionTrailer{} : ConnectionTrailer{number(), text()};
  }
  ConflictTrailer conflict() {
    ConflictTrailer conflict{.seq = maybe(number()), .request = "READ", .path = path()};
    if (conflict.seq) conflict.domid = maybe(static_cast<DomId>(random_()));
    return conflict;
  }
  DetailTrailers details() {
    DetailTrailers details{
        .started_us = maybe(time()),
        .rebased_to = maybe(number()),
        .retry = maybe(RetryLink{number(), number(), static_cast<std::uint32_t>(number())}),
        .overwrites_incomplete = flip()};
    while (flip()) details.step_lines.push_back(text());
    while (flip()) {
      const ConflictTrailer change = conflict();
      details.overwrites.push_back({change.seq, change.domid, change.path});
    }
    return details;
  }
  void add_requests(CommitMessage& message) {
    while (flip()) {
      const std::string new_value = format_value(hostile_bytes());
      const std::uint64_t repeats = 1 + random_() % 3;
      std::string value = format_value(hostile_bytes()).append(kValueArrow) + new_value;
      append_repeat_count(value, repeats);
      const RequestTrailer write{"write", false, path(), keep(value)};
      EXPECT_EQ(write.new_value(), new_value);
      EXPECT_EQ(write.repeat_count(), repeats);
      message.requests.push_back(write);
      if (flip()) message.requests.push_back({"create", flip(), path(), keep(new_value)});
      if (flip()) message.requests.push_back({"rm", false, path()});
    }
    if (flip()) message.requests.push_back(RequestTrailer::parse(keep(format_unlisted(number()))));
  }

  std::mt19937_64 random_{32};
  std::deque<std::string> texts_;
};

TEST(CommitMessage, ParseInvertsFormat) {
  MessageGenerator generator;
  for (int i = 0; i < 1000; ++i) {
    const CommitMessage message = generator.message();
    const std::string text = message.format();
    ASSERT_TRUE(CommitMessage::parse(text) == message) << text;
    ASSERT_TRUE(CommitMessage::parse_strict(text) == message) << text;
    for (const RequestTrailer& request : message.requests) {
      ASSERT_EQ(request.line_size(), ("Request: " + request.format() + '\n').size());
    }
  }
}

TEST(CommitMessage, HostileClientCannotForgeFields) {
  MessageGenerator generator;
  for (int i = 0; i < 1000; ++i) {
    const std::string command = generator.hostile_bytes();
    const std::string value = format_value(generator.hostile_bytes());
    const std::string started_by = generator.hostile_bytes();
    const std::vector<FormattedChange> changes{{.path = "/a", .value = value}};
    MessageParts parts;
    parts.seq = 9;
    parts.origin = {.connection = 17, .pid = 812, .command = command, .started_by = started_by};
    parts.changes = changes;
    const std::string text = make_message(parts);
    const CommitMessage message = CommitMessage::parse(text);
    ASSERT_EQ(message.format(), text);
    EXPECT_EQ(message.seq, 9U);
    EXPECT_EQ(protocol::unescape(message.connection.command()), command);
    EXPECT_TRUE(message.requests == (std::vector<RequestTrailer>{{"write", false, "/a", value}}));
    EXPECT_TRUE(message.records.empty() && message.other_lines.empty() && message.boot_id.empty());
  }
}

TEST(CommitMessage, ToleratesArbitraryText) {
  MessageGenerator generator;
  for (int i = 0; i < 2000; ++i) {
    const std::string text = "s\n\n" + generator.hostile_bytes() + generator.hostile_bytes();
    EXPECT_TRUE(CommitMessage::parse(text).format().starts_with("s\n\n"));
    EXPECT_EQ(CommitMessage::parse_strict(text).subject, "s");
  }
}

TEST(CommitMessage, ParsesSquashedCommit) {
  const CommitMessage message = CommitMessage::parse(
      "subject\n\nSeq: 1239\nTime: 2023-11-14T22:13:20.004711Z\nDomain: multiple\n"
      "Squashed: 1235..1239 2\n"
      "Record: 1235 time=1700000000.001204 domain=5 incarnation=3 connection=17\n"
      "Request: write /a 3→4 ×118\nRequest: … and 12 more\n"
      "Record: 1239 time=1700000000.004711 domain=0 connection=8 pid=9 first=7 command=a b\n"
      "Started-By: pid=1 command=init\nRequest: create+ /b \"\"\nBoot: b\n");
  EXPECT_EQ(message.time_us, 1'700'000'000'004'711);
  EXPECT_EQ(message.domid(), std::nullopt);
  EXPECT_TRUE(message.range == (RecordRange{.first = 1235, .last = 1239, .count = 2}));
  ASSERT_EQ(message.records.size(), 2U);
  ASSERT_EQ(message.requests_of(0).size(), 2U);
  EXPECT_EQ(message.requests_of(0)[0].values(), "3→4");
  EXPECT_EQ(message.requests_of(0)[1].unlisted_count(), 12U);
  EXPECT_EQ(message.records[1].connection.command(), "a b");
  EXPECT_EQ(message.records[1].connection.first_seq(), 7U);
  EXPECT_EQ(message.records[1].started_by, "pid=1 command=init");
  ASSERT_EQ(message.requests_of(1).size(), 1U);
  EXPECT_TRUE(message.requests_of(1)[0].implicit);
}

TEST(CommitMessage, KeepsUnknownAndMalformedLines) {
  const std::string text =
      "subject\n\nSeq: 7\nSeq: 8\nX-Future: 1\nDomain: 5\nnot a trailer\nGap: x\nBoot: b\n";
  const CommitMessage message = CommitMessage::parse(text);
  EXPECT_EQ(message.seq, 7U);
  EXPECT_EQ(message.other_lines.size(), 4U);
  EXPECT_TRUE(message.has_malformed(TrailerKey::kGap));
  EXPECT_FALSE(message.has_malformed(TrailerKey::kConflictsWith));
  EXPECT_EQ(message.format(), text);
}

TEST(CommitMessage, StrictParsingUsesOnlyValidLastParagraph) {
  EXPECT_EQ(CommitMessage::parse_strict("s\n\nSeq: 1\nprose\n\nSeq: 2\n\n").seq, 2U);
  EXPECT_EQ(CommitMessage::parse_strict("s\n\nSeq: 1\nprose\n").seq, std::nullopt);
  EXPECT_EQ(CommitMessage::parse_strict("Seq: 1\n").seq, std::nullopt);
}

TEST(CommitMessage, WordsOfALaterVersionAreUnknownButKept) {
  const auto request = RequestTrailer::parse("rename /a /b");
  EXPECT_EQ(request.op(), Op::kUnknown);
  EXPECT_EQ(request.format(), "rename /a /b");
  const auto event = DomainEvent::parse("paused briefly");
  EXPECT_EQ(event.op, Op::kUnknown);
  EXPECT_EQ(event.word, "paused");
  EXPECT_EQ(DomainEvent::parse("rm").op, Op::kUnknown);
  EXPECT_EQ(kShutdownReasons.parse("reason-9"), ShutdownReason::kUnknown);
  EXPECT_EQ(parse_history_source("ingested-dump-1.future.masked").caveats,
            std::vector{Caveat::kMasked});
}

TEST(CommitMessage, CaveatsKeepTheirOrder) {
  const std::string id = "ingested-dump-partial-no-permissions-2.merged.assumed-dom0.skipped";
  EXPECT_EQ(ingested_boot_id(parse_history_source(id), 2), id);
}

TEST(CommitMessage, ClientCannotForgeAReset) {
  EXPECT_TRUE(CommitMessage::parse(make_reset_message({})).is_reset());
  EXPECT_FALSE(CommitMessage::parse(make_snapshot_message({})).is_reset());
  EXPECT_FALSE(CommitMessage::parse("reset: write /a 1\n\nSeq: 1\nDomain: 0\n").is_reset());
}

}  // namespace
}  // namespace vxs::store
