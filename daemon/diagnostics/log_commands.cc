#include "daemon/diagnostics/log_commands.hh"

#include <fmt/format.h>
#include <malloc.h>
#include <unistd.h>

#include <filesystem>
#include <string>

#include "daemon/config/values.hh"
#include "protocol/arguments.hh"
#include "store/base/byte_size.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

ControlResult log(logging::TraceFile& trace, const std::function<void()>& on_change,
                  ControlArgs args) {
  if (args.empty()) return trace.settings_text();
  if (args.size() != 1) return tl::unexpected(ErrorCode::kInval);
  const auto result = trace.control(args[0]);
  on_change();
  if (!result) return tl::unexpected(result.error());
  return "OK";
}

Result<logging::TraceLimits, ErrorCode> parse_trace_limits(ControlArgs args) {
  constexpr std::string_view kDomid = "domid=";
  constexpr std::string_view kMaxSize = "max-size=";
  logging::TraceLimits limits;
  for (const auto arg : args) {
    if (arg.starts_with(kDomid)) {
      const auto domid =
          VXS_TRY(protocol::parse_domid(arg.substr(kDomid.size()), protocol::EmptyDomId::kReject));
      limits.domid = domid;
    } else if (arg.starts_with(kMaxSize)) {
      const auto bytes = parse_size(arg.substr(kMaxSize.size()));
      limits.max_size_mib = bytes ? config::round_up_to_mib(*bytes) : std::nullopt;
      if (!limits.max_size_mib) return tl::unexpected(ErrorCode::kInval);
    } else {
      return tl::unexpected(ErrorCode::kInval);
    }
  }
  return limits;
}

ControlResult logfile(logging::TraceFile& trace, const std::function<void()>& on_change,
                      ControlArgs args) {
  if (args.empty()) return tl::unexpected(ErrorCode::kInval);
  const auto limits = VXS_TRY(parse_trace_limits(args.subspan(1)));
  const auto result = trace.set_file(args[0], limits);
  on_change();
  if (!result) return tl::unexpected(result.error());
  return "OK";
}

std::string memory_report(const store::TreeStats& stats) {
  const struct mallinfo2 heap = mallinfo2();
  return fmt::format(
      "tree nodes in all versions: {}\ntree bytes in all versions: {}\n"
      "heap bytes in use: {}\nheap bytes free: {}\nheap bytes mapped: {}\n",
      stats.total_nodes, stats.total_bytes, heap.uordblks, heap.fordblks, heap.hblkhd);
}

ControlResult memreport(logging::TraceFile& trace, const store::TreeStats& stats,
                        ControlArgs args) {
  if (args.size() > 1) return tl::unexpected(ErrorCode::kInval);
  const std::string text = memory_report(stats);
  if (args.empty()) {
    VXS_TRY(trace.append(text));
    return "OK";
  }
  std::error_code ignored;
  const auto file = trace.opener()(std::filesystem::absolute(args[0], ignored), 0);
  if (!file) return tl::unexpected(protocol::error_from_errno(file.error().code));
  if (::write(file->get(), text.data(), text.size()) < 0) {
    return tl::unexpected(protocol::error_from_errno(errno));
  }
  return "OK";
}

}  // namespace

void add_log_commands(Control& control, logging::TraceFile& trace,
                      const std::function<void()>& on_change, const store::TreeStats& stats) {
  control.add("log", {.parameters = "[on|off|+<switch>|-<switch>]",
                      .run = [&trace, on_change](ControlArgs args) {
                        return log(trace, on_change, args);
                      }});
  control.add("logfile", {.parameters = "<file>[.pcapng] [domid=<domid>] [max-size=<size>]",
                          .run = [&trace, on_change](ControlArgs args) {
                            return logfile(trace, on_change, args);
                          }});
  control.add("memreport", {.parameters = "[<file>]", .run = [&trace, &stats](ControlArgs args) {
                              return memreport(trace, stats, args);
                            }});
}

}  // namespace vxs::daemon
