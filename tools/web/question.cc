#include "tools/web/question.hh"

#include <algorithm>
#include <array>

namespace vxs::web {
namespace {

/// An API endpoint and the parameters that it accepts. Lists are space-separated.
struct Question {
  std::string_view name;
  std::string_view options{};   ///< limit=20 becomes --limit=20
  std::string_view flags{};     ///< patch=1 becomes --patch
  std::string_view operands{};  ///< Positional arguments, in command-line order.
  std::string_view words{};     ///< The vxs subcommand, if it differs from `name`.
};

constexpr std::array kQuestions{
    Question{.name = "vms", .options = "since limit", .flags = "orphans", .operands = "vm"},
    Question{.name = "why", .operands = "vm device"},
    Question{.name = "log",
             .options = "since until by domain vm op value limit pin",
             .flags = "patch follow",
             .operands = "path"},
    Question{.name = "show", .operands = "commit"},
    Question{.name = "at", .options = "depth", .operands = "rev action path"},
    Question{.name = "diff", .flags = "starts", .operands = "from to path"},
    Question{.name = "blame", .operands = "path"},
    Question{.name = "conflicts", .options = "since domain"},
    Question{.name = "top", .options = "by since until limit"},
    Question{.name = "watches", .operands = "path"},
    Question{.name = "status"},
    Question{.name = "quota", .operands = "vm"},
    Question{.name = "retention"},
    Question{.name = "pins", .words = "pin list"},
    Question{.name = "fleet", .words = "fleet vms"},
};

std::vector<std::string_view> split(std::string_view names) {
  std::vector<std::string_view> list;
  while (!names.empty()) {
    const std::size_t end = std::min(names.find(' '), names.size());
    list.push_back(names.substr(0, end));
    names.remove_prefix(std::min(end + 1, names.size()));
  }
  return list;
}

bool has(std::string_view names, std::string_view name) {
  const auto list = split(names);
  return std::ranges::find(list, name) != list.end();
}

}  // namespace

std::optional<std::vector<std::string>> words_of(std::string_view command, const Fields& fields) {
  const auto* const question = std::ranges::find(kQuestions, command, &Question::name);
  if (question == kQuestions.end()) return std::nullopt;
  std::vector<std::string> words;
  for (const auto word : split(question->words.empty() ? question->name : question->words)) {
    words.emplace_back(word);
  }
  for (const auto& [name, value] : fields) {
    // A NUL byte would truncate the argument.
    if (value.find('\0') != std::string::npos) return std::nullopt;
    if (has(question->options, name)) {
      words.push_back("--" + name + '=' + value);
    } else if (has(question->flags, name)) {
      words.push_back("--" + name);
    } else if (!has(question->operands, name)) {
      return std::nullopt;
    }
  }
  if (question->operands.empty()) return words;
  words.emplace_back("--");
  for (const std::string_view operand : split(question->operands)) {
    for (const auto& [name, value] : fields) {
      if (name == operand) words.push_back(value);
    }
  }
  return words;
}

}  // namespace vxs::web
