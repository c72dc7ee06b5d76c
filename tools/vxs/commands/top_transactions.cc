#include "tools/vxs/commands/top_transactions.hh"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/query/queries.hh"
#include "protocol/escape.hh"
#include "store/base/plural.hh"
#include "store/history/reader/revision.hh"
#include "tools/vxs/health/usage_format.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct OpenTransactionRow {
  client::OpenTransaction open;
  std::string client_name;
};

/// Returns the escaped name of the client: "xl[656]", "web1 (dom7)" or "dom0 kernel".
std::string open_transaction_client(const client::OpenTransaction& open, xs_handle* store) {
  if (!open.command.empty()) {
    return protocol::escaped(
        fmt::format("{}[{}]{}{}", open.command, open.pid, open.host.empty() ? "" : "@", open.host));
  }
  if (open.domid == 0) return "dom0 kernel";
  return domain_label(open.domid,
                      store != nullptr ? client::read_domain_name(store, open.domid) : "");
}

Json open_transaction_json(const OpenTransactionRow& row) {
  const client::OpenTransaction& open = row.open;
  const bool has_start = open.started_us != 0;
  return {{"client", row.client_name},
          {"connection", open.connection},
          {"domid", open.domid},
          {"id", open.id},
          {"start_time", has_start ? Json(reader::format_utc_time(open.started_us)) : Json()},
          {"duration_us", has_start ? Json(open.age_us) : Json()},
          {"start_seq", has_start ? Json(open.start_seq) : Json()},
          {"request_count", open.requests},
          {"write_count", open.writes},
          {"attempt", open.attempt != 0 ? Json(open.attempt) : Json()},
          {"has_conflict", open.has_conflict},
          {"last_path", or_null(open.last_path)}};
}

void write_open_transactions(Output& out, const std::vector<OpenTransactionRow>& rows) {
  Table table("{AGE:>7}  {START:>7}  {REQUESTS:>}  {WRITES:>}  {CLIENT:<}  {LAST PATH}");
  for (const auto& [open, client_name] : rows) {
    const bool has_start = open.started_us != 0;
    table.add(has_start ? format_elapsed(open.age_us) : "unknown",
              has_start ? fmt::format("#{}", open.start_seq) : "unknown", open.requests,
              open.writes, client_name,
              open.last_path.empty() ? "-" : protocol::escaped(open.last_path));
  }
  write_heading(out, table);
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const auto& [open, client_name] = rows[i];
    write_row(out, table.pad(table.rows()[i]), {{4, Colour::kCyan}});
    if (open.attempt != 0) out.write(fmt::format("{:9}attempt {} (inferred)\n", "", open.attempt));
    if (open.has_conflict)
      out.write(fmt::format("{:9}conflict: a commit will fail with EAGAIN\n", ""));
  }
}

}  // namespace

Result<void> print_top_transactions(Context& context, const AuthorFilter& author,
                                    std::uint64_t limit) {
  const auto location = VXS_TRY(context.source.configured_location());
  auto all = VXS_TRY(client::query_open_transactions(location.socket));
  std::ranges::stable_sort(all, {}, &client::OpenTransaction::started_us);
  const auto store = client::open_store(location.socket);
  std::vector<OpenTransactionRow> rows;
  for (client::OpenTransaction& open : all) {
    if (limit != 0 && rows.size() == limit) break;
    std::string name = open_transaction_client(open, store ? store->get() : nullptr);
    if (author.matches(name, open.domid)) rows.push_back({std::move(open), std::move(name)});
  }
  if (context.json()) {
    for (const OpenTransactionRow& row : rows)
      context.out.write(json_line("open_transaction", open_transaction_json(row)));
    return {};
  }
  if (rows.size() != all.size()) context.out.write(fmt::format("{} of ", rows.size()));
  context.out.write(plural(all.size(), "open transaction") + "\n");
  if (!rows.empty()) write_open_transactions(context.out, rows);
  return {};
}

}  // namespace vxs::tools
