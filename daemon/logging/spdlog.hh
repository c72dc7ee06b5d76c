// Include this header instead of <spdlog/spdlog.h>.
#pragma once

#include <fmt/format.h>
#include <spdlog/spdlog.h>

// spdlog calls this template. The fmt 9 library contains it, but its header does not declare that,
// so each file that logs would compile all of fmt's formatting code again. Clang mangles the name
// differently from g++, which built the library.
#if FMT_VERSION / 10000 == 9 && !defined(FMT_HEADER_ONLY) && !defined(__clang__)
extern template void fmt::detail::vformat_to<char>(fmt::detail::buffer<char>&, fmt::string_view,
                                                   fmt::format_args, fmt::detail::locale_ref);
#endif
