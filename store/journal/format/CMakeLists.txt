vxs_library(vxs_journal_format
  SOURCES
    checkpoint_format.cc
    record_decoder.cc
    record_encoder.cc
    segment_format.cc
    state_decoder.cc
    state_encoder.cc
    system_codec.cc
  LINK vxs_base vxs_journal vxs_journal_checkpoint vxs_protocol vxs_state vxs_tree)
