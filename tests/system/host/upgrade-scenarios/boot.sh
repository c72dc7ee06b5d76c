# Debian boots with oxenstored and starts a guest
# shellcheck shell=bash
check_no_failed_units
check 'oxenstored is running' matches "$(running_program)" /oxenstored$
start_guest keep
start_client
check_undisturbed
