# The boot continues with Debian's default daemon
# after: early
# shellcheck shell=bash
finish_boot
check 'oxenstored is running' matches "$(running_program)" /oxenstored$
