vxs_library(vxs_history_git
  SOURCES
    commit_object.cc
    object_id.cc
    object_store.cc
    pack_builder.cc
    pack_file.cc
    pack_merger.cc
    pack_stream.cc
    repository_files.cc
    tree_copy.cc
    tree_object.cc
  LINK vxs_base PkgConfig::libgit2 PkgConfig::zlib vxs_hashes)
