// Helpers for the state stream tests: access to the golden files and their expected records.
#pragma once

#include <bit>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "store/migration/stream/records.hh"
#include "store/migration/stream/stream_reader.hh"
#include "store/migration/stream/stream_writer.hh"

namespace vxs::store::migration::stream::test {

/// A stream's version and records. The records do not own their strings and lists, which must
/// therefore outlive the sample.
struct Sample {
  Version version = Version::k1;
  std::vector<Record> records;
};

/// Return the expected contents of the golden .hex files. The samples have static lifetime.
[[nodiscard]] const Sample& sample_version_1();
[[nodiscard]] const Sample& sample_version_2();

/// Returns the path of golden/<name>.
[[nodiscard]] std::string golden_path(const std::string& name);
/// Returns the contents of golden/<name>. A .hex file is decoded to binary.
[[nodiscard]] std::string golden_bytes(const std::string& name);

[[nodiscard]] std::string encode(const Sample& sample, std::endian order = std::endian::native);

/// Calls `visitor` for each record of a stream. Stops after the END record or at the first error.
tl::expected<void, StreamError> for_each_record(std::string_view stream,
                                                const std::function<void(const Record&)>& visitor);

/// Returns a human-readable description of a stream, with one line per record.
[[nodiscard]] std::string describe_stream(std::string_view stream);

}  // namespace vxs::store::migration::stream::test
