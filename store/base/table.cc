#include "store/base/table.hh"

#include <algorithm>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs {

Table::Table(std::string_view layout) {
  for (std::string_view rest : split_nonempty(layout, '{')) {
    std::string_view field = consume_until(rest, '}');
    const std::string& heading = headings_.emplace_back(consume_until(field, ':'));
    Column& column = columns_.emplace_back();
    column.is_left = consume_prefix(field, "<");
    column.is_right = consume_prefix(field, ">");
    column.width = parse_integer<std::size_t>(field).value_or(heading.size());
    column.separator = rest;
  }
}

void Table::add_row(Row row) {
  for (std::size_t i = 0; i < row.size(); ++i)
    columns_[i].width = std::max(columns_[i].width, row[i].size());
  rows_.push_back(std::move(row));
}

Table::Row Table::pad(Row row) const {
  for (std::size_t i = 0; i < row.size(); ++i) {
    const Column& column = columns_[i];
    if (column.is_left) row[i] = fmt::format("{:<{}}", row[i], column.width);
    if (column.is_right) row[i] = fmt::format("{:>{}}", row[i], column.width);
    row[i] += column.separator;
  }
  return row;
}

std::string Table::join(Row row) const {
  std::string text;
  for (const std::string& cell : pad(std::move(row))) text += cell;
  return text;
}

}  // namespace vxs
