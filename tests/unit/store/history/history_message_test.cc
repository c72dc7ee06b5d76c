#include <gtest/gtest.h>

#include "store/history/format/message_parts.hh"

namespace vxs::store {
namespace {

TEST(HistoryMessage, QuotesAndTruncatesValues) {
  EXPECT_EQ(format_value(""), "\"\"");
  EXPECT_EQ(format_value("4"), "4");
  EXPECT_EQ(format_value("/local/domain/0"), "/local/domain/0");
  EXPECT_EQ(format_value("two words"), "\"two words\"");
  EXPECT_EQ(format_value("\x1b[31m\n"), "\"\\x1b[31m\\n\"");
  EXPECT_EQ(format_value(std::string(49, 'a')), std::string(48, 'a') + "…");
}

}  // namespace
}  // namespace vxs::store
