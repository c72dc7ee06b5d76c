// Classifies the FILTER operands of `vxs log` and `vxs top`.
#pragma once

#include <string>
#include <vector>

#include "store/base/result.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// The arguments as the user typed them. An empty field selects all changes.
struct SelectionOptions {
  std::vector<std::string> operands{};  ///< VM [DEVICE], PATH, glob, A..B or REV
  std::string since{}, until{};
  std::vector<std::string> vm{}, by{};  ///< An entry must match one element of each.
  std::string op{}, value{};
  std::string grep{};        ///< a POSIX extended regular expression
  bool ignore_case = false;  ///< applies to `grep`
  bool with_reads = false;   ///< A path also selects the committed transactions that read it.
};

/// The operands by meaning, merged with the equivalent options. An empty field was not given.
struct Operands {
  struct Vm {
    std::string name{};
    std::string device{};  ///< A device, or a path relative to the domain path.
  };
  std::vector<Vm> vms{};
  std::vector<std::string> paths{};  ///< Paths and globs.
  std::string since{}, until{};
};

/// Tries the interpretations of each operand in this order: a range; a VM; a revision; a
/// device of the preceding VM; a path. A bare number is a domid or a device ID, as in `vxs why`.
/// Errors: kInvalid (an ambiguous or repeated argument), kNotFound, kIo.
[[nodiscard]] Result<Operands> classify_operands(const reader::Repository& repository,
                                                 const SelectionOptions& options);

}  // namespace vxs::tools
