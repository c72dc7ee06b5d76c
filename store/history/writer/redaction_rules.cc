#include "store/history/writer/redaction_rules.hh"

#include <utility>

#include "protocol/credentials.hh"
#include "protocol/path_glob.hh"
#include "store/base/text.hh"

namespace vxs::store {
namespace {

void append_new_rule(std::string& text, std::string_view rule) {
  const std::string line = std::string(rule) + '\n';
  if (('\n' + text).find('\n' + line) == std::string::npos) text += line;
}

}  // namespace

Result<void> RedactionRules::open(std::string_view inherited) {
  const std::string stored = VXS_TRY(files_.read_state(kFile));
  added_ = stored;
  for (const std::string_view rule : split_lines(inherited)) append_new_rule(added_, rule);
  if (added_ != stored) (void)files_.write_state(kFile, added_);  // They apply even on a full disk.
  configure(configured_);
  return {};
}

void RedactionRules::configure(std::vector<std::string> rules) {
  configured_ = rules;
  for (const std::string_view rule : split_words(added_)) rules.emplace_back(rule);
  redaction_ = Redaction(std::move(rules));
}

Result<void> RedactionRules::add(std::span<const std::string> rules) {
  std::string text = added_;
  for (const std::string& rule : rules) {
    if (rule != protocol::kCredentialsRule && rule != protocol::kAllCredentialsRule &&
        !protocol::is_path_glob(rule)) {
      return rejected("invalid path pattern '" + rule +
                      "': expected an absolute path, in which * matches within a component and ** "
                      "matches any number of components");
    }
    append_new_rule(text, rule);
  }
  VXS_TRY(files_.write_state(kFile, text));
  return open();
}

}  // namespace vxs::store
