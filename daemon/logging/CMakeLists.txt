# Logging (spdlog), log rate limiting and the trace file.
vxs_library(vxs_logging
  SOURCES
    log.cc
    packet_format.cc
    rate_limiter.cc
    trace_file.cc
    trace_format.cc
  LINK vxs_base vxs_protocol)
