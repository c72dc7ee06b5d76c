#include "tools/vxs/context/suggested_command.hh"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>

namespace vxs::tools {
namespace {

constexpr std::string_view kQuotedProgram = "'vxs ";
constexpr std::string_view kQuotedUnset = "'env -u VXS_REPOSITORY ";
constexpr std::string_view kQuotedControl = "'xenstore-control ";

/// Returns the position after the quote that closes the one at `open`, or the size of `text`.
std::size_t quoted_command_end(std::string_view text, std::size_t open) {
  bool is_in_word = false;  // between $' and '
  for (std::size_t i = open + 1; i < text.size(); ++i) {
    if (text[i] == '\\') {
      ++i;
    } else if (text.substr(i).starts_with("$'")) {
      is_in_word = true;
      ++i;
    } else if (text[i] == '\'') {
      if (!is_in_word) return i + 1;
      is_in_word = false;
    }
  }
  return text.size();
}

/// These commands can make changes, in which case they refuse VXS_REPOSITORY.
bool may_refuse_variable(std::string_view command) {
  return command == "fsck" || command == "git" || command == "pin" || command == "redact" ||
         command == "restore";
}

/// Whether another command could not read the same data from `path`.
bool is_stream(const std::string& path) {
  std::error_code ignored;
  return path == "-" || path == "/dev/stdin" || path.starts_with("/dev/fd/") ||
         path.starts_with("/proc/self/") || std::filesystem::is_fifo(path, ignored);
}

CommonOptions without_variable(CommonOptions common) {
  common.repository.clear();
  common.is_variable_set = false;
  return common;
}

}  // namespace

std::string instance_operand(DomId domid, Seq seq) { return fmt::format("dom{}@{}", domid, seq); }

std::string command_prefix(const CommonOptions& common, Subject subject) {
  auto arguments = source_arguments(common, subject);
  if (is_stream(common.repository))
    std::ranges::replace(arguments, common.repository, std::string("FILE"));
  const bool names_history = std::ranges::any_of(arguments, [](const std::string& word) {
    return word == "-R" || word == "--host" || word == "--state-dir";
  });
  const bool must_unset = common.is_variable_set && !names_history && subject != Subject::kOperands;
  std::string prefix = fmt::format("{}vxs", must_unset ? kQuotedUnset.substr(1) : "");
  for (const std::string& argument : arguments) prefix += ' ' + shell_word(argument);
  return prefix;
}

std::string with_source(const CommonOptions& common, std::string_view advice,
                        std::optional<Subject> subject) {
  std::string text;
  for (std::size_t open = 0;
       (open = find_command(advice, kQuotedProgram)) != std::string_view::npos;) {
    const std::size_t end = quoted_command_end(advice, open);
    const std::string_view words = advice.substr(0, end).substr(open + kQuotedProgram.size());
    const auto command = common.subjects.find(words.substr(0, words.find_first_of(" '")));
    const Subject used =
        command == common.subjects.end() ? Subject::kOperands : subject.value_or(command->second);
    const bool is_implied =
        common.uses_variable && used == Subject::kHistory && !may_refuse_variable(command->first);
    const std::string prefix = command_prefix(is_implied ? without_variable(common) : common, used);
    text += fmt::format("{}'{} {}", advice.substr(0, open), prefix, words);
    if (!common.repository.empty() && (used == Subject::kHost || used == Subject::kPool))
      text += " on the history's host";
    if (!common.host.empty() && used == Subject::kHost) text += " on " + common.host;
    advice.remove_prefix(end);
  }
  return text.append(advice);
}

std::string mask_command_spaces(std::string advice) {
  for (const std::string_view start : {kQuotedProgram, kQuotedUnset, kQuotedControl}) {
    for (std::size_t i = 0; (i = find_command(advice, start, i)) != std::string::npos;) {
      for (const std::size_t end = quoted_command_end(advice, i); i < end; ++i) {
        if (advice[i] == ' ') advice[i] = '_';
      }
    }
  }
  return advice;
}

}  // namespace vxs::tools
