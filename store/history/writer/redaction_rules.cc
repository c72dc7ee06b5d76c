#include "store/history/writer/redaction_rules.hh"

#include <utility>

#include "protocol/credentials.hh"
#include "protocol/path_glob.hh"
#include "store/base/text.hh"

namespace vxs::store {

Result<void> RedactionRules::open() {
  added_ = VXS_TRY(files_.read_state(kFile));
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
    if (('\n' + text).find('\n' + rule + '\n') == std::string::npos) text += rule + '\n';
  }
  VXS_TRY(files_.write_state(kFile, text));
  return open();
}

}  // namespace vxs::store
