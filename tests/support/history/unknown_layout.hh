// A repository in layout version 3, which this build must refuse and leave unchanged.
#pragma once

#include <gtest/gtest.h>

#include <string>

#include "tests/support/history/git_tool.hh"

namespace vxs::history_test {

/// Creates a version 3 repository with one commit at `path`. It also contains files that the writer
/// deletes when it opens a supported repository.
inline void make_layout3_repository(const std::string& path) {
  const Output output = shell("(set -e; mkdir -m 700 '" + path + "'; cd '" + path + "'" + R"sh(
    export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1 GIT_DEFAULT_REF_FORMAT=files GIT_DIR=.
    umask 077
    git init -q --bare --object-format=sha1 --initial-branch=main
    meta=$(echo '. 0.0 n0 layout=3' | git hash-object -w --stdin)
    tree=$(printf '100644 blob %s\t.meta\n' "$meta" | git mktree)
    commit=$(printf 'daemon: initial tree\n\nSeq: 1\nDomain: daemon\n' |
      git -c user.name=vxenstored -c user.email=vxenstored@host commit-tree "$tree")
    git update-ref refs/heads/main "$commit"
    mkdir -p vxenstored/tmp
    echo "$commit 1 boot" >vxenstored/noted
    touch vxenstored/tmp/pack-1 refs/heads/main.lock objects/pack/pack-1.keep))sh");
  ASSERT_EQ(output.status, 0) << output.text;
}

/// Lists the name, size and modification time of everything under `path`.
inline std::string list_files(const std::string& path) {
  return shell("find '" + path + "' -printf '%P %s %T@\\n' | sort").text;
}

}  // namespace vxs::history_test
