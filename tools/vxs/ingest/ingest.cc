#include "tools/vxs/ingest/ingest.hh"

#include <algorithm>
#include <array>
#include <utility>

#include "store/base/text.hh"
#include "tools/vxs/ingest/access_log.hh"
#include "tools/vxs/ingest/dump.hh"
#include "tools/vxs/ingest/trace_log.hh"

namespace vxs::ingest {
namespace {

using Format = store::HistorySource::Kind;

std::optional<Timestamp> timestamp_in(Format format, std::string_view line) {
  return format == Format::kAccessLog ? access_log_timestamp(line) : trace_log_timestamp(line);
}

/// A shell sorts rotated logs by name: the newest first, and "log.10" before "log.2".
std::vector<Input> sorted_by_time(const std::vector<Input>& inputs, Format format, LogClock clock) {
  std::vector<std::pair<std::int64_t, const Input*>> starts;
  for (const Input& input : inputs) {
    LineReader lines({&input, 1});
    std::optional<Timestamp> first;
    for (auto line = lines.next(); line && !first; line = lines.next()) {
      first = timestamp_in(format, line->text);
    }
    starts.emplace_back(first ? clock.convert(*first) : 0, &input);
  }
  std::ranges::stable_sort(starts, {}, [](const auto& start) { return start.first; });
  std::vector<Input> sorted;
  sorted.reserve(starts.size());
  for (const auto& start : starts) sorted.push_back(*start.second);
  return sorted;
}

Result<IngestReport> ingest_log(const std::vector<Input>& unsorted, Format format,
                                const IngestOptions& options, HistorySink& sink,
                                Warnings& warnings) {
  const LogClock clock(options.now_us, options.local_to_utc);
  const std::vector<Input> inputs = sorted_by_time(unsorted, format, clock);
  const auto parse = format == Format::kAccessLog ? parse_access_log : parse_trace_log;

  Survey survey;
  Warnings repeated;
  LogContext first_pass{LineReader(inputs), clock, repeated, [&](LogEvent&& event) {
                          survey.add(event);
                          return true;
                        }};
  parse(first_pass);
  // The first commit already carries the caveats of the whole log.
  if (repeated.has_damage()) warnings.note(store::Caveat::kSkipped);
  std::vector<store::Caveat> caveats = repeated.caveats();
  std::ranges::sort(caveats);
  for (const store::Caveat caveat : caveats) warnings.note(caveat);
  const bool is_partial = !survey.is_complete() || warnings.has(store::Caveat::kFiltered);

  Replay replay(format, survey, sink, warnings);
  Result<bool> is_running = true;
  std::int64_t stop_us = 0;
  LogContext second_pass{LineReader(inputs), clock, warnings, nullptr};
  second_pass.consume = [&](LogEvent&& event) {
    if (options.on_progress) options.on_progress(second_pass.lines.bytes_read());
    stop_us = event.time_us;
    is_running = replay.add(std::move(event));
    return is_running && *is_running;
  };
  parse(second_pass);
  const bool has_reached_end = VXS_TRY(is_running);
  const std::int64_t end_us = has_reached_end ? second_pass.clock.last_us() : stop_us;
  VXS_TRY(replay.finish(end_us));
  return IngestReport{
      .source = {.kind = format, .is_partial = is_partial, .caveats = warnings.caveats()},
      .nodes = replay.node_count() - 1,
      .counts = replay.counts(),
      .end_us = end_us};
}

Result<IngestReport> ingest_dump(const std::vector<Input>& inputs, const IngestOptions& options,
                                 HistorySink& sink, Warnings& warnings) {
  WorkingTree state;
  store::HistorySource source = parse_dump(inputs, options.root, state, warnings);
  source.caveats = warnings.caveats();
  const std::size_t nodes = state.tree.node_count() - 1;
  if (nodes == 0) {
    return rejected(
        "cannot ingest " + inputs.front().name + ": the location of its nodes is unknown",
        "name the path that xenstore-ls listed with --root, or use the output of 'xenstore-ls -f'");
  }
  VXS_TRY(sink.open({.boot_id = store::ingested_boot_id(source, 1),
                     .tree = state.tree,
                     .reason = "xenstore-ls dump"}));
  return IngestReport{.source = source, .nodes = nodes, .counts = {}, .end_us = {}};
}

/// Returns instructions if `input` is an encoded e-mail or web page, or "".
std::string_view decoding_advice(const Input& input) {
  constexpr std::size_t kMinSoftBreakColumn = 74;
  bool is_quoted_printable = false, is_base64 = false, has_record = false;
  LineReader lines({&input, 1});
  while (const auto line = lines.next()) {
    std::string_view text = line->text;
    has_record =
        has_record || is_dump_line(text) || access_log_timestamp(text) || trace_log_timestamp(text);
    // From the first record on, a guest may have chosen the text.
    if (has_record && !is_quoted_printable) return "";
    const bool has_soft_break = is_quoted_printable && line->raw.size() >= kMinSoftBreakColumn &&
                                line->raw.size() <= kMinSoftBreakColumn + 2 && text.ends_with('=');
    if (has_soft_break || text.find(" =3D \"") != std::string_view::npos) {
      return "in quoted-printable encoding; decode it with 'python3 -m quopri -d FILE | grep -v "
             "^Content- | vxs ingest -'";
    }
    if (text.find(" = &quot;") != std::string_view::npos) {
      return "in HTML; open it in a browser and paste the text into 'vxs ingest -'";
    }
    if (consume_prefix(text, "Content-Transfer-Encoding: ")) {
      is_quoted_printable = text == "quoted-printable";
      is_base64 = is_base64 || text == "base64";
    }
  }
  return is_base64 && !has_record
             ? "an e-mail in base64 encoding; extract its parts with 'munpack -t FILE'"
             : "";
}

}  // namespace

std::string_view unpacking_advice(std::string_view bytes) {
  if (bytes.starts_with("\3757zXZ")) return "compressed; decompress it with 'xz -dk'";
  if (bytes.starts_with("\x28\xb5\x2f\xfd")) return "compressed; decompress it with 'zstd -dk'";
  if (bytes.starts_with("BZh") && bytes.substr(0, 10).ends_with("1AY&SY")) {
    return "compressed; decompress it with 'bzip2 -dk'";
  }
  if (bytes.starts_with("PK\3\4")) {
    return "a zip archive; unpack it with 'unzip FILE \"*xenstore*\"' and ingest a dump or log";
  }
  if (bytes.substr(0, 262).ends_with(std::string_view("\0ustar", 6))) {
    return "a tar archive; unpack it with 'tar -xvf FILE --wildcards \"*xenstore*\"' and ingest a "
           "dump or log";
  }
  if (bytes.starts_with("\xFF\xFE") || bytes.starts_with("\xFE\xFF")) {
    return "in UTF-16; convert it with 'iconv -f UTF-16 -t UTF-8 FILE | vxs ingest -'";
  }
  return "";
}

std::optional<Format> detect_format(std::string_view text) {
  constexpr std::size_t kDecisiveLines = 200;
  // A tie goes to a log, because a line of prose is more likely to resemble a dump.
  std::array<std::pair<Format, std::size_t>, 3> votes{
      {{Format::kAccessLog, 0}, {Format::kTraceLog, 0}, {Format::kDump, 0}}};
  const Input input{.name = {}, .text = text};
  LineReader lines({&input, 1});
  while (const auto line = lines.next()) {
    for (auto& [format, count] : votes) {
      const bool matches = format == Format::kDump ? is_dump_line(line->text)
                                                   : timestamp_in(format, line->text).has_value();
      if (matches && ++count == kDecisiveLines) return format;
    }
  }
  const auto& [format, count] =
      *std::ranges::max_element(votes, {}, [](const auto& vote) { return vote.second; });
  return count == 0 ? std::nullopt : std::optional(format);
}

std::string_view format_name(Format kind) noexcept {
  switch (kind) {
    case Format::kDump:
      return "a xenstore-ls dump";
    case Format::kAccessLog:
      return "an oxenstored access log";
    case Format::kTraceLog:
      return "a C xenstored trace log";
    case Format::kDaemon:
      break;
  }
  return "a vxenstored history";
}

Result<IngestReport> ingest(const std::vector<Input>& inputs, const IngestOptions& options,
                            HistorySink& sink, Warnings& warnings) {
  std::optional<Format> format;
  std::vector<Input> readable;
  std::vector<std::string_view> unreadable;
  for (const Input& input : inputs) {
    std::string_view advice = unpacking_advice(input.text);
    if (advice.empty()) advice = decoding_advice(input);
    if (!advice.empty()) {
      return rejected("cannot ingest " + input.name + ": the file is " + std::string(advice));
    }
    const auto detected = detect_format(input.text);
    if (!detected) {
      unreadable.emplace_back(input.name);
      continue;
    }
    if (format && format != detected) {
      return rejected("cannot ingest files of different formats together: " +
                          readable.front().name + " is " + std::string(format_name(*format)) +
                          ", and " + input.name + " is " + std::string(format_name(*detected)),
                      "ingest each into a history of its own");
    }
    format = detected;
    readable.push_back(input);
  }
  if (!format) {
    return rejected("cannot ingest " + (inputs.empty() ? "nothing" : inputs.front().name) +
                    ": expected the output of xenstore-ls, an oxenstored access log or a C "
                    "xenstored trace log");
  }
  for (const std::string_view name : unreadable) {
    warnings.add(name, "skipped this file, which has no recognisable lines");
    warnings.note(store::Caveat::kSkipped);
  }
  return *format == Format::kDump ? ingest_dump(readable, options, sink, warnings)
                                  : ingest_log(readable, *format, options, sink, warnings);
}

}  // namespace vxs::ingest
