// The worker that replication/copies/copies.cc starts. Its standard input is the socket to the
// peer.
//
// usage: vxenstored-copy serve|follow|maintain|search|describe REPOSITORY [KEY=VALUE...]

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cstdio>
#include <exception>

#include "daemon/process/host_info.hh"
#include "protocol/escape.hh"
#include "replication/copies/worker/fetch.hh"
#include "replication/copies/worker/ha.hh"
#include "replication/copies/worker/server.hh"
#include "store/base/text.hh"
#include "store/history/reader/vm.hh"

namespace vxs::replication::copy_worker {

namespace {

using Log = std::vector<std::string>;

Result<void> follow_source(Copy& copy, const Workplace& place, const Fields& arguments,
                           Channel& channel) {
  Manifest manifest = VXS_TRY(channel.receive().and_then(Manifest::parse));
  Source source(channel, std::move(manifest), place.scratch);
  return fetch(copy, source, arguments.number("converges") != 0,
               std::chrono::milliseconds(arguments.number("turn-ms")));
}

Result<void> maintain_copy(Copy& copy, const Fields& arguments) {
  VXS_TRY(copy.redact(parse_rules(arguments.lines("redact"))));
  VXS_TRY(copy.maintain());
  return copy.maintain_earlier();
}

Result<void> search_copy(const std::string& copy, std::string_view vm, Log& log) {
  std::vector<std::string> paths = store::earlier_copies(copy);
  paths.insert(paths.begin(), copy);
  for (const std::string& path : paths) {
    const auto repository =
        VXS_TRY(store::reader::Repository::open(path, store::reader::Repository::Index::kTrusted));
    if (VXS_TRY(store::reader::mentions_vm(repository, vm))) return {};
  }
  log.emplace_back("absent");
  return {};
}

Result<void> run_command(std::string_view command, const Workplace& place, const Fields& arguments,
                         Channel& channel, Log& log) {
  if (command == "serve") return serve(place, arguments, channel);
  if (command == "search") return search_copy(place.repository, trim(arguments.lines("vm")), log);
  if (command == "describe") return describe_history(place.repository, log);
  if (command == "maintain" && arguments.number("converges") != 0) {
    // The values must be deleted even if this fails.
    const auto started =
        start_redacted_epoch(place.repository, parse_rules(arguments.lines("redact")));
    if (!started) log.push_back(started.error().text());
  }
  const auto env = make_posix_env();
  Copy copy(*env, place.repository, log, arguments.count("reserved-bytes"));
  VXS_TRY(copy.open(arguments.word("host")));
  store::CopyRecord& record = copy.record();
  if (record.updated_us == arguments.number("updated-us"))
    record.current_us = arguments.number("current-us");
  const std::uint64_t before = std::exchange(record.max_bytes, arguments.count("max-bytes"));
  // Otherwise check_copy() would not notice that there is room for more.
  if (before != 0 && record.wanted_bytes > before &&
      (record.max_bytes == 0 || record.max_bytes > before))
    record.stamps.clear();
  const auto result = command == "follow" ? follow_source(copy, place, arguments, channel)
                                          : maintain_copy(copy, arguments);
  const auto saved = copy.save();
  return result ? saved : result;
}

int run_worker(const std::vector<std::string>& words) {
  if (words.size() < 2 || (words[0] != "serve" && words[0] != "follow" && words[0] != "maintain" &&
                           words[0] != "search" && words[0] != "describe")) {
    std::fputs("vxenstored-copy is an internal program of vxenstored-replicate\n", stderr);
    return 2;
  }
  const std::string& command = words[0];
  const std::string& repository = words[1];
  Fields arguments;
  for (std::string_view word : std::span(words).subspan(2)) {
    const std::string_view key = consume_until(word, '=');
    arguments.add(key, word);
  }
  // A source also waits while its follower verifies, indexes and compacts.
  arguments.add("timeout-ms", command == "serve" ? "300000" : "60000");
  ::closefrom(STDERR_FILENO + 1);  // gRPC sets close-on-exec only after it has created a socket.
  Channel channel(STDIN_FILENO, std::chrono::milliseconds(arguments.number("timeout-ms")));
  (void)::fcntl(STDIN_FILENO, F_SETFL, 0);  // Git needs a blocking socket.
  (void)daemon::boot_id();                  // Its file is about to become inaccessible.
  if (command == "follow") (void)::mkdir(repository.c_str(), 0700);

  Log log;
  const auto place = confine_worker(repository, command == "follow" || command == "maintain",
                                    command == "follow" || command == "serve");
  const Result<void> result =
      place ? run_command(command, *place, arguments, channel, log) : tl::unexpected(place.error());
  if (!result) log.push_back(result.error().text());
  for (std::string& line : log) {
    if (const auto position = place ? line.find(place->repository) : std::string::npos;
        position != std::string::npos)
      line.replace(position, place->repository.size(), repository);
    std::puts(protocol::escaped(line).c_str());
  }
  if (!result && command == "serve")
    (void)channel.write(pkt_line("ERR " + log.back().substr(0, 500)));
  return result ? 0 : 1;
}

}  // namespace

}  // namespace vxs::replication::copy_worker

int main(int argc, char** argv) try {
  return vxs::replication::copy_worker::run_worker({argv + 1, argv + argc});
} catch (const std::exception& error) {  // The memory is limited.
  std::printf("cannot copy the history: %s\n", error.what());
  return 1;
}
