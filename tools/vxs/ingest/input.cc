#include "tools/vxs/ingest/input.hh"

#include <algorithm>
#include <array>

#include "protocol/path.hh"
#include "store/base/text.hh"

namespace vxs::ingest {
namespace {

std::string_view without_quoting(std::string_view line) {
  for (;;) {
    const std::size_t mark = line.find_first_not_of(' ');
    if (mark == std::string_view::npos || line[mark] != '>') return line;
    line.remove_prefix(mark + 1);
    consume_prefix(line, " ");
  }
}

/// Matches "# xl list", "$ ls", "root@xen1:~# ls" and "[12:00 xen1 ~]# ls".
bool is_prompt(std::string_view line) {
  const std::size_t end = line.find_first_of("#$");
  if (end == std::string_view::npos || (end + 1 < line.size() && line[end + 1] != ' ')) {
    return false;
  }
  const std::string_view prompt = trim(line.substr(0, end));
  return prompt.ends_with(']') || prompt.ends_with('~') ||
         prompt.find(' ') == std::string_view::npos;
}

}  // namespace

std::size_t Line::number_in_file() const {
  const auto earlier = std::ranges::lower_bound(input->joins, number) - input->joins.begin();
  return number + static_cast<std::size_t>(earlier);
}

std::string Line::position() const { return input->name + ':' + std::to_string(number_in_file()); }

std::optional<Line> LineReader::next() {
  while (!inputs_.empty() && offset_ == inputs_.front().text.size()) {
    inputs_ = inputs_.subspan(1);
    earlier_bytes_ += offset_;
    offset_ = number_ = 0;
  }
  if (inputs_.empty()) return std::nullopt;
  const std::string_view text = inputs_.front().text;
  std::string_view rest = text.substr(offset_);
  std::string_view raw = consume_until(rest, '\n');
  offset_ = text.size() - rest.size();
  if (++number_ == 1) consume_prefix(raw, "\xEF\xBB\xBF");  // a byte order mark
  const bool is_unterminated = rest.empty() && !text.ends_with('\n');
  const std::size_t size = raw.find_last_not_of(" \t\r") + 1;
  raw = raw.substr(0, size + (is_unterminated && raw.substr(size).starts_with(' ') ? 1 : 0));
  return Line{.input = &inputs_.front(),
              .number = number_,
              .raw = raw,
              .text = without_quoting(raw),
              .is_unterminated = is_unterminated};
}

std::optional<Line> LineReader::peek() const {
  if (inputs_.empty() || offset_ == inputs_.front().text.size()) return std::nullopt;
  return LineReader(*this).next();
}

bool is_decoration(std::string_view line) {
  line = trim(line);
  if (has_control_characters(line)) return false;
  return line.empty() || line.starts_with("```") || line.starts_with("==> ") ||
         line.starts_with("=~=~=") || line.starts_with("Script started on ") ||
         line.starts_with("Script done on ") ||
         (line.starts_with("-- ") && line.ends_with(" --")) || is_prompt(line);
}

bool is_elision(std::string_view line) {
  line = trim(line);
  if (line == "--") return true;
  const std::size_t begin = line.find_first_not_of("[<({-*. ");
  if (begin == std::string_view::npos) return std::ranges::count(line, '.') >= 2;
  line.remove_prefix(begin);
  constexpr std::array<std::string_view, 9> kWords{
      "…", "snip", "SNIP", "cut", "trimmed", "masked", "redacted", "REDACTED", "removed"};
  return std::ranges::any_of(kWords, [&](std::string_view word) {
    return line.starts_with(word) &&
           line.find_first_not_of("]>)}-*. ", word.size()) == std::string_view::npos;
  });
}

bool is_filter_command(std::string_view line) {
  if (line.size() > kMaxRecordBytes) return false;
  return std::ranges::any_of(split_words(line), [](std::string_view word) {
    word.remove_prefix(word.rfind('|') + 1);
    return word.ends_with("grep") || word == "rg" || word == "awk" || word == "sed";
  });
}

bool has_control_characters(std::string_view line) noexcept {
  return std::ranges::any_of(
      line, [](char c) { return static_cast<unsigned char>(c) < ' ' && c != '\t'; });
}

void Warnings::add(std::string_view position, std::string_view message) {
  if (++count_ <= kMaxMessages) messages_.emplace_back(position).append(": ").append(message);
}

void Warnings::add(const Line& line, std::string_view message) {
  add(count_ < kMaxMessages ? line.position() : std::string(), message);
}

void Warnings::add_first(const Line& line, std::string_view message) {
  messages_.insert(messages_.begin(), line.position().append(": ").append(message));
  if (++count_ > kMaxMessages) messages_.pop_back();
}

std::optional<std::string> absolute_path(std::string_view path, std::uint16_t domid) {
  std::string scratch;
  const auto canonical =
      protocol::canonicalize_path(path, {.base_domid = domid, .is_privileged = true}, scratch);
  return canonical ? std::optional<std::string>(*canonical) : std::nullopt;
}

}  // namespace vxs::ingest
