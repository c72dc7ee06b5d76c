// The smallest x86-64 PV kernel that xl accepts, for guests that stay paused. It loads much faster
// than Linux. The note types are from Xen's public/elfnote.h.
.macro xen_note type, value:vararg
  .balign 4
  .long 4, 2f - 1f, \type
  .asciz "Xen"
1:\value
2:.balign 4
.endm

.section .note.Xen, "a", @note
xen_note 3, .quad 0           // VIRT_BASE
xen_note 5, .asciz "xen-3.0"  // XEN_VERSION
xen_note 8, .asciz "generic"  // LOADER

.text
.globl _start
_start:
  jmp _start
