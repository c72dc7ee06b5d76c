#include "daemon/app/poison_bundles.hh"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>

#include "protocol/escape.hh"

namespace vxs::daemon {
namespace {

/// Each byte by itself, because two daemons died of something that they did with all of them.
std::string spelled(std::string_view payload) {
  std::string text;
  for (std::size_t i = 0; i < payload.size(); ++i) {
    protocol::append_escaped(text, payload.substr(i, 1));
  }
  return text;
}

}  // namespace

store::IoResult<std::string> PoisonBundles::write(const PoisonedRequest& request) {
  const std::tm when = fmt::gmtime(static_cast<std::time_t>(request.time_us / 1'000'000));
  const std::string text = fmt::format(
      "This request crashed vxenstored twice in a row. It failed with EIO and its connection\n"
      "was closed. The data below was sent by a client and may be confidential.\n\n"
      "time: {:%Y-%m-%dT%H:%M:%SZ}\nversion: {}\ncrash-cause: {}\nconnection: {}\nordinal: {}\n"
      "type: {} {}\nreq-id: {}\ntx-id: {}\npayload-bytes: {}\npayload: {}\n",
      when, request.version, request.died_of, request.who, request.ordinal, request.header.type,
      protocol::message_name(request.header.type), request.header.req_id, request.header.tx_id,
      request.payload.size(), spelled(request.payload));
  std::string path = fmt::format("{}/{:%Y%m%dT%H%M%SZ}-{}-{}", directory_, when, request.connection,
                                 request.ordinal);
  auto written = env_.make_directories(directory_);
  if (written) written = store::write_file(env_, path, text);
  if (!written) return tl::unexpected(written.error());
  const auto files = kept();
  for (std::size_t i = 0; i + kMostFiles < files.size(); ++i) (void)env_.remove_file(files[i]);
  return path;
}

std::vector<std::string> PoisonBundles::kept() {
  auto names = env_.list_directory(directory_).value_or(std::vector<std::string>());
  for (std::string& name : names) name.insert(0, directory_ + "/");
  std::sort(names.begin(), names.end());  // the time comes first
  return names;
}

}  // namespace vxs::daemon
