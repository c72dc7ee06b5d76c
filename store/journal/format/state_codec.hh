// Encodes and decodes the payloads of state records (types 10 to 49 in record.proto). These
// functions are helpers of RecordEncoder and RecordDecoder.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "store/journal/format/record_codec.hh"

namespace vxs::store {

/// Field numbers common to all state messages. They identify the request that the record completes.
inline constexpr unsigned kByConnection = 12;
inline constexpr unsigned kByOrdinal = 13;

[[nodiscard]] RecordType type_of_change(const StateChange& change) noexcept;

/// Sets `size` to the payload size. Like RecordEncoder::measure(), returns false if the decoder
/// would reject the record.
[[nodiscard]] bool measure_state(const StateRecord& record, std::size_t& size) noexcept;
/// Writes exactly the number of bytes that measure_state() computed.
void write_state(const StateRecord& record, char* out) noexcept;

enum class StateDecodeResult : std::uint8_t { kOk, kUnknownType, kMalformed };
/// Sets every member of `out` except its sequence number. The views in `out` point into `payload`.
[[nodiscard]] StateDecodeResult decode_state(RecordType type, std::string_view payload,
                                             StateRecord& out) noexcept;

/// Returns true if `path` starts with '/' or '@' and contains no NUL. Both the encoder and the
/// decoder check this for the path of a watch.
[[nodiscard]] inline bool is_watch_path(std::string_view path) noexcept {
  return !path.empty() && (path.front() == '/' || path.front() == '@') &&
         path.find('\0') == std::string_view::npos;
}

}  // namespace vxs::store
