// Names the reason why a file is not a dump or log that can be read. Each result can follow "the
// file is", and is empty if that reason does not apply.
#pragma once

#include <string_view>

#include "tools/vxs/ingest/input.hh"

namespace vxs::ingest {

/// For a file that is not plain text. The caller handles gzip.
[[nodiscard]] std::string_view unpacking_advice(std::string_view bytes);
/// For an encoded e-mail or web page.
[[nodiscard]] std::string_view decoding_advice(const Input& input);
/// For a file in which no line is a record.
[[nodiscard]] std::string_view describe_unrecognised(const Input& input);

}  // namespace vxs::ingest
