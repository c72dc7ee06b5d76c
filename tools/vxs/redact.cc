// vxs redact
#include <fmt/format.h>

#include <algorithm>
#include <iostream>
#include <utility>
#include <vector>

#include "daemon/host/config/config.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/history_order.hh"

namespace vxs::tools {
namespace {

constexpr const char* kAfterwards =
    "The values of {0} are gone from {1}, and new ones stay out.\n"
    "Commits have new ids now. Clones keep the old ones, with the values: make them again.\n"
    "An archive keeps them too. What is sent there from now on gets new branches: delete all "
    "others,\n"
    "and refs/epochs, there, and run `git gc --prune=now`.\n"
    "The store itself, its journal and its checkpoints have what the nodes have now: give those\n"
    "another value.\n";

/// A pattern stays as it is; the daemon judges it.
reader::ReadResult<std::string> pattern_of(const Context& context, const std::string& text) {
  if (text.find('*') != std::string::npos) return text;
  if (text.find(':') == std::string::npos) return canonical_path(text);
  const auto repository = open_history(context);
  if (!repository) return tl::make_unexpected(repository.error());
  const auto head = repository->main_head();
  if (!head) return tl::make_unexpected(head.error());
  return find_place(*repository, *head, text).map([](const Place& place) { return place.path; });
}

void show_progress(std::uint64_t done, std::uint64_t all, std::uint64_t& shown) {
  constexpr std::uint64_t kMib = 1U << 20U;
  const std::uint64_t tenths = 10 * done / std::max<std::uint64_t>(1, all);
  if (std::exchange(shown, tenths) == tenths) return;
  std::cerr << fmt::format("vxs: writing the history anew: {} of about {} MiB\n", done / kMib,
                           all / kMib + 1);
}

}  // namespace

int run(Context& context, const RedactOptions& options) {
  const auto location = locate(context.common);
  if (!location) return report(context, location.error());
  // Without a path, apply the rules of the default configuration.
  std::vector<std::string> words = config::Config().redacted();
  std::string subject = "known secrets and credentials";
  if (options.path) {
    const auto pattern = pattern_of(context, *options.path);
    if (!pattern) return report(context, pattern.error());
    subject = *pattern;
    words = {subject};
  }
  words.insert(words.begin(), "redact");
  std::uint64_t shown = ~std::uint64_t{0};
  const auto done = order_of_daemon(
      *location, words,
      [&shown](std::uint64_t bytes, std::uint64_t all) { show_progress(bytes, all, shown); });
  if (!done) {
    print_error(done.error());
    return kExitUnreadable;
  }
  if (!context.json()) {
    context.out.write(fmt::format(kAfterwards, subject, location->history_dir));
  }
  return kExitOk;
}

}  // namespace vxs::tools
