# The boot continues with Debian's default daemon
# after: early
finish_boot
check 'oxenstored is running' matches "$(running_program)" /oxenstored$
