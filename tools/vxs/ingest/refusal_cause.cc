#include "tools/vxs/ingest/refusal_cause.hh"

#include <algorithm>

#include "store/base/text.hh"
#include "tools/vxs/ingest/access_log.hh"
#include "tools/vxs/ingest/dump.hh"
#include "tools/vxs/ingest/trace_log.hh"

namespace vxs::ingest {
namespace {

bool is_any_record(std::string_view line) {
  return is_dump_line(line) || access_log_timestamp(line) || trace_log_timestamp(line);
}

/// Returns the text that precedes a record in `line`, or "" if there is no record.
std::string_view prefix_of_record(std::string_view line) {
  constexpr std::size_t kMaxPrefix = 80;
  for (std::size_t end = line.find_first_not_of(" \t"); end < std::min(line.size(), kMaxPrefix);
       ++end) {
    const bool ends_field = std::string_view(" \t:|").find(line[end]) != std::string_view::npos;
    if (ends_field && is_any_record(line.substr(end + 1))) return line.substr(0, end + 1);
  }
  return "";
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

std::string_view decoding_advice(const Input& input) {
  constexpr std::size_t kMinSoftBreakColumn = 74;
  bool is_quoted_printable = false, is_base64 = false, has_record = false;
  LineReader lines({&input, 1});
  while (const auto line = lines.next()) {
    std::string_view text = line->text;
    has_record = has_record || is_any_record(text);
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

std::string_view describe_unrecognised(const Input& input) {
  constexpr std::size_t kMaxLines = 200, kMaxBytes = 4096;
  if (input.text.find_first_not_of(" \t\r\n\xEF\xBB\xBF") == std::string_view::npos)
    return "empty; check that the command that wrote it ran as root in dom0";
  if (input.text.substr(0, kMaxBytes).find('\0') != std::string_view::npos)
    return "not plain text; unpack or convert it first";
  bool has_message = false;
  LineReader lines({&input, 1});
  for (auto line = lines.next(); line && line->number <= kMaxLines; line = lines.next()) {
    if (line->text.starts_with("{\"") && line->text.find("\"MESSAGE\"") != std::string_view::npos)
      return "journalctl's JSON; use its default output instead";
    has_message = has_message || access_log_syntax().starts_record(line->text);
    const std::string_view prefix = prefix_of_record(line->text.substr(0, kMaxBytes));
    if (prefix.empty()) continue;
    return prefix.find_first_not_of("0123456789 \t:|.") == std::string_view::npos
               ? "a dump or log with line numbers; remove them, for example with "
                 "\"sed -E 's/^ *[0-9]+.//' FILE\""
               : "a dump or log with a prefix before each line; remove it, for example with cut";
  }
  return has_message ? "a log without Xenstore's requests; use oxenstored's xenstored-access.log, "
                       "or the output of 'xenstore-ls -fp'"
                     : "";
}

}  // namespace vxs::ingest
