vxs_library(vxs_journal_checkpoint
  SOURCES
    checkpoint_reader.cc
    checkpoint_writer.cc
  LINK vxs_base vxs_journal vxs_journal_format vxs_protocol vxs_state vxs_tree)
