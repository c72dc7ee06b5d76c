// The effects of the bug that planted_bug.cc plants.
#pragma once

namespace vxs::test {

enum class Effect { kAbort, kFault, kHang, kStop };

}  // namespace vxs::test
