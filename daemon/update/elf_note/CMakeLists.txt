vxs_library(vxs_elf_note LINK)
