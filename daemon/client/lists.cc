#include "daemon/client/lists.hh"

#include "daemon/client/json_codec.hh"
#include "store/base/text.hh"

namespace vxs::client {

template <typename Entry>
Result<Page<Entry>> Page<Entry>::parse(std::string_view text) {
  Page page;
  for (const std::string_view line : split_lines(text)) {
    const WireJson json = WireJson::parse(line, nullptr, false);
    if (json.contains("omitted")) continue;
    const bool is_valid = json.contains("more") ? decode(json["more"], page.next.emplace())
                                                : decode(json, page.entries.emplace_back());
    if (!is_valid)
      return io_error("cannot parse the daemon's reply: its version may differ from that of vxs");
  }
  return page;
}

template struct Page<Watcher>;
template struct Page<DomainUsage>;
template struct Page<OwnedSubtree>;
template struct Page<ClientActivity>;
template struct Page<SocketHolder>;
template struct Page<OpenTransaction>;

std::string to_text(const Watcher& entry) { return encode(entry).dump() + '\n'; }
std::string to_text(const DomainUsage& entry) { return encode(entry).dump() + '\n'; }
std::string to_text(const OwnedSubtree& entry) { return encode(entry).dump() + '\n'; }
std::string to_text(const ClientActivity& entry) { return encode(entry).dump() + '\n'; }
std::string to_text(const SocketHolder& entry) { return encode(entry).dump() + '\n'; }
std::string to_text(const OpenTransaction& entry) { return encode(entry).dump() + '\n'; }
std::string more_line(std::uint64_t next) { return WireJson{{"more", next}}.dump() + '\n'; }
std::string omitted_instances_line(std::uint64_t count) {
  return WireJson{{"omitted", count}}.dump() + '\n';
}

}  // namespace vxs::client
