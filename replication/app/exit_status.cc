#include "replication/app/exit_status.hh"

#include <fmt/format.h>

#include <cstdio>

#include "daemon/client/pool_commands.hh"
#include "daemon/config/config.hh"
#include "store/base/error_text.hh"
#include "store/base/shell_text.hh"

namespace vxs::replication {

int report_error(int code, const std::string& message) {
  fmt::print(stderr, "vxenstored-replicate: {}\n", message);
  return code;
}

int report_error(int code, const Error& error) { return report_error(code, error_lines(error)); }

int report_failure(const std::string& prefix, const Error& error) {
  return report_error(error.kind == Error::Kind::kIo ? kExitUnavailable : kExitRefused,
                      prefix + error_lines(error));
}

std::string with_config(const std::string& config, std::string advice) {
  if (config == vxs::config::kDefaultConfigFile) return advice;
  for (const std::string_view program : {"'vxs ", "'vxenstored-replicate "}) {
    for (std::size_t at = 0; (at = find_command(advice, program, at)) != std::string::npos;) {
      at += program.size();
      std::string_view words = std::string_view(advice).substr(at);
      if (!consume_prefix(words, "pool ") ||
          !client::is_pool_setup(words.substr(0, words.find_first_of(" '"))))
        advice.insert(at, fmt::format("--config {} ", shell_word(config)));
    }
  }
  return advice;
}

Error with_config(const std::string& config, Error error) {
  error.message = with_config(config, std::move(error.message));
  error.hint = with_config(config, std::move(error.hint));
  return error;
}

}  // namespace vxs::replication
