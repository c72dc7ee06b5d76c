// The boot sector of an HVM guest. It prints a line on the emulated serial port and halts.
  .code16
  .globl _start
_start:
  mov $0x3f8, %dx
  mov $message, %si
  mov $(message_end - message), %cx
  rep outsb
  sti  // Xen shuts down a guest that halts with interrupts disabled.
halt:
  hlt
  jmp halt

message:
  .ascii "HVM guest booted\n"
message_end:

  .org 510
  .word 0xaa55
