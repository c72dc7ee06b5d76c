#include "daemon/client/history_sharing.hh"

#include <fmt/format.h>
#include <sys/socket.h>

#include <cerrno>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::client {

void SharedRules::merge_added(const SharedRules& other) {
  added.insert(other.added.begin(), other.added.end());
  purged.insert(other.purged.begin(), other.purged.end());
}

std::string SharedRules::format() const {
  std::string text;
  for (const std::string& rule : configured) text += fmt::format("configured {}\n", rule);
  for (const std::string& rule : added)
    text += fmt::format("{} {}\n", purged.contains(rule) ? "purged" : "added", rule);
  return text;
}

void SharedRules::parse_line(std::string_view name, std::string_view value) {
  if (name == "configured") configured.emplace(value);
  if (name == "added" || name == "purged") added.emplace(value);
  if (name == "purged") purged.emplace(value);
}

std::string HistoryNotice::format() const {
  return fmt::format("command {}\nwriting {:d}\nseq {}\njournal-start {}\n{}", command, is_writing,
                     seq, journal_start, rules.format());
}

HistoryNotice HistoryNotice::parse(std::string_view text) {
  HistoryNotice notice;
  for (std::string_view value : split_lines(text)) {
    const std::string_view name = consume_until(value, ' ');
    if (name == "command") notice.command = parse_integer<std::uint64_t>(value).value_or(0);
    if (name == "writing") notice.is_writing = value == "1";
    if (name == "seq") notice.seq = parse_integer<Seq>(value).value_or(0);
    if (name == "journal-start") notice.journal_start = parse_integer<Seq>(value).value_or(0);
    notice.rules.parse_line(name, value);
  }
  return notice;
}

std::string HistoryGrant::format() const {
  std::string text = fmt::format("command {}\nmay-write {:d}\nunknown-copy {:d}\nawaited {}\n",
                                 command, may_write, keeps_whole_journal, awaited_seq);
  for (const Seq seq : copies) text += fmt::format("copy {}\n", seq);
  for (const std::string& rule : rules) text += fmt::format("rule {}\n", rule);
  return text;
}

HistoryGrant HistoryGrant::parse(std::string_view text) {
  HistoryGrant grant;
  for (std::string_view value : split_lines(text)) {
    const std::string_view name = consume_until(value, ' ');
    if (name == "command") grant.command = parse_integer<std::uint64_t>(value).value_or(0);
    if (name == "may-write") grant.may_write = value == "1";
    if (name == "unknown-copy") grant.keeps_whole_journal = value == "1";
    if (name == "awaited") grant.awaited_seq = parse_integer<Seq>(value).value_or(0);
    if (name == "copy") grant.copies.insert(parse_integer<Seq>(value).value_or(0));
    if (name == "rule") grant.rules.emplace(value);
  }
  return grant;
}

void SharingChannel::send(std::string state) {
  if (is_open() && state != sent_ && ::send(fd(), state.data(), state.size(), MSG_NOSIGNAL) > 0)
    sent_ = std::move(state);
}

std::optional<std::string> SharingChannel::receive() {
  std::optional<std::string> newest;
  while (is_open()) {
    const ssize_t size = ::recv(fd(), nullptr, 0, MSG_PEEK | MSG_TRUNC);
    if (size < 0 && errno == EAGAIN) break;
    std::string state(size > 0 ? static_cast<std::size_t>(size) : 0, '\0');
    has_ended_ = size <= 0 || ::recv(fd(), state.data(), state.size(), 0) != size;
    if (!has_ended_) newest = std::move(state);
  }
  return newest;
}

}  // namespace vxs::client
