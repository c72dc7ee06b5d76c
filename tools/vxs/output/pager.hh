// Sends standard output through a pager, as Git does.
#pragma once

namespace vxs::tools {

/// While a Pager exists, standard output (and standard error, if it is a terminal) goes to
/// $VXS_PAGER, $PAGER or less. Output stays on the terminal if the variable is empty or "cat", or
/// if the program cannot be found. At most one Pager may exist at a time.
class Pager {
 public:
  Pager();
  /// Restores the descriptors and waits until the user quits the pager.
  ~Pager();
  Pager(const Pager&) = delete;
  Pager& operator=(const Pager&) = delete;

 private:
  int saved_stdout_ = -1;  ///< -1 if not redirected
  int saved_stderr_ = -1;
};

}  // namespace vxs::tools
