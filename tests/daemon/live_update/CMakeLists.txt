# Live update from one vxenstored binary to another, using real processes under the supervisor and
# the distribution's xenstore-control.
vxs_executable(update_dummy
  SOURCES update_dummy.cc ${CMAKE_SOURCE_DIR}/daemon/app/embedded_elf_note.cc
  LINK vxs_supervisor_client vxs_process vxs_journal_writer)

vxs_test(live_update_note_test
  SOURCES elf_note_test.cc update_marker_test.cc
  LINK vxs_app vxs_test_support)
add_dependencies(live_update_note_test vxenstored vxenstored-supervise)

vxs_test(live_update_test
  SOURCES guests_test.cc load_test.cc refusal_test.cc supervisor_reexec_test.cc update_fixture.cc update_test.cc
  LINK vxs_test_support vxs_guest_modes TIMEOUT 600 LABELS crash)
add_dependencies(live_update_test vxenstored vxenstored-supervise update_dummy fakexen)
