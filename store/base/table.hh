// Lays out text in columns. The caller escapes untrusted text.
#pragma once

#include <fmt/format.h>

#include <string>
#include <string_view>
#include <vector>

namespace vxs {

class Table {
 public:
  using Row = std::vector<std::string>;

  /// `layout` is like a format string whose fields contain the headings, which may be empty:
  /// "{SIZE:>8}  {NAME:<}  {NOTE}". A field with < or > is padded to the given width or to that of
  /// its heading. The text after a field separates it from the next. REQUIRES: it starts with one.
  explicit Table(std::string_view layout);

  /// Stores a row, and widens the columns to fit it.
  template <typename... Values>
  void add(const Values&... values) {
    add_row({fmt::to_string(values)...});
  }
  [[nodiscard]] const std::vector<Row>& rows() const noexcept { return rows_; }

  /// Returns each cell with its padding and separator. REQUIRES: no more cells than columns.
  [[nodiscard]] Row pad(Row row) const;
  /// Formats a row without storing it, so a cell that is too long shifts the later ones.
  template <typename... Values>
  [[nodiscard]] std::string line(const Values&... values) const {
    return join({fmt::to_string(values)...});
  }
  [[nodiscard]] std::string heading() const { return join(headings_); }

 private:
  struct Column {
    bool is_left = false, is_right = false;
    std::size_t width = 0;
    std::string separator;
  };
  void add_row(Row row);
  [[nodiscard]] std::string join(Row row) const;

  std::vector<Column> columns_;
  Row headings_;
  std::vector<Row> rows_;
};

}  // namespace vxs
