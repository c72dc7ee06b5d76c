vxs_library(vxs_elf_note
  SOURCES
    elf_note.cc
  LINK vxs_base)
