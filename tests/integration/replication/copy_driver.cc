// Updates a copy as a history server does, but without a network, and prints the result as JSON.
//
// usage: copy-driver COPY [source=REPOSITORY] [KEY=VALUE...]
#include <fmt/format.h>
#include <sys/socket.h>

#include <array>
#include <map>

#include "replication/copies/copies.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/copy_record.hh"

namespace vxs::replication {
namespace {

Result<void> await(Result<CopyWorker> worker) {
  if (!worker) return tl::unexpected(worker.error());
  const auto lines = VXS_TRY(worker->finish());
  for (const std::string& line : lines) fmt::print(stderr, "{}\n", line);
  return {};
}

Result<void> drive(const std::string& copy, std::map<std::string, std::string> values) {
  const auto number = [&](const char* key) {
    return parse_integer<std::int64_t>(values[key]).value_or(0);
  };
  CopyOptions options{.repository = copy,
                      .run_directory = values["run"],
                      .max_bytes = static_cast<std::uint64_t>(number("max_bytes")),
                      .reserved_bytes = static_cast<std::uint64_t>(number("reserved")),
                      .is_ha_store = number("is_ha_store") != 0,
                      .turn = std::chrono::milliseconds(number("turn"))};
  const std::string source = values["source"];
  bool has_worked = false;
  if (values.contains("search")) {
    VXS_TRY(await(CopyWorker::search(copy, values["search"])));
  } else if (source.empty()) {
    has_worked = needs_maintenance(options);
    VXS_TRY(await(CopyWorker::maintain(options)));
  } else {
    const SourceState state =
        VXS_TRY(number("is_copy") != 0 ? copy_state(source, options.run_directory)
                                       : history_state(source, number("age"), number("max_age")));
    has_worked = check_copy(options, state);
    if (has_worked) {
      std::array<int, 2> fds{};
      if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds.data()) != 0)
        return os_error("cannot create a socket pair", errno);
      auto server = CopyWorker::serve(source, state, Descriptor(fds[0]));
      auto follower = CopyWorker::follow(options, Descriptor(fds[1]));
      auto followed = await(std::move(follower));
      if (const auto served = await(std::move(server)); !served)
        fmt::print(stderr, "source: {}\n", served.error().text());
      if (!followed) return followed;
    }
  }
  const auto record =
      store::read_copy_record(copy, options.run_directory).value_or(store::CopyRecord());
  fmt::print(R"({{"had_work":{},"current":{},"seq":{},"bytes":{},"is_complete":{}}})", has_worked,
             record.current_us, record.seq, record.bytes, record.is_complete);
  return {};
}

}  // namespace
}  // namespace vxs::replication

int main(int argc, char** argv) {
  if (argc < 2) return 2;
  std::map<std::string, std::string> values;
  for (int i = 2; i < argc; ++i) {
    if (const auto pair = vxs::split_once(argv[i], "=")) values.emplace(pair->first, pair->second);
  }
  const auto result = vxs::replication::drive(argv[1], values);
  if (!result) fmt::print(stderr, "{}\n", result.error().text());
  return result ? 0 : 1;
}
