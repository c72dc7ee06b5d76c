// Finds the credentials that are recognisable in any value, whatever its node. Internal to
// credentials.hh, which lists the forms.
#pragma once

#include <string_view>
#include <vector>

#include "protocol/credential_text.hh"

namespace vxs::protocol::credentials {

/// Adds the credentials in `text` to `spans`, which stays sorted by start offset. Spans may
/// overlap. `is_truncated`: the text is only the beginning of a value. Takes linear time.
void find_general_credentials(std::string_view text, bool is_truncated, std::vector<Span>& spans);

}  // namespace vxs::protocol::credentials
