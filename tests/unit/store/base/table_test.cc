#include "store/base/table.hh"

#include <gtest/gtest.h>

namespace vxs {
namespace {

TEST(Table, PadsToTheWidthOrTheHeading) {
  const Table table("{SIZE:>6}  {NAME:<} {LAST NOTE}{}\n");
  EXPECT_EQ(table.heading(), "  SIZE  NAME LAST NOTE\n");
  EXPECT_EQ(table.line(12, "a", "{}", "!"), "    12  a    {}!\n");
  EXPECT_EQ(table.line(1, "too long"), "     1  too long ");
}

TEST(Table, StoredRowsWidenTheColumns) {
  Table table("{NAME:<}  {NOTE}");
  table.add("a", "b");
  table.add("longer", "longest");
  EXPECT_EQ(table.heading(), "NAME    NOTE");
  EXPECT_EQ(table.pad(table.rows().front()), (Table::Row{"a       ", "b"}));
}

}  // namespace
}  // namespace vxs
