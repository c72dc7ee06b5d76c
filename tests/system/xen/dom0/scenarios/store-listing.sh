# Sends a listing of the whole store (paths, values and permissions) to the harness, which compares
# it with the listing from C xenstored in golden/store.listing.
# checks: guest listing
# shellcheck shell=dash

# Nodes below data/ are omitted, because they depend on which scenarios ran earlier.
send_listing() {
  xs ls -fp / | grep -v '/data/' >/tmp/listing
  grep -q "$(domain_path "$id")/device/vbd/51712/state" /tmp/listing &&
    send_text store </tmp/listing
}

check guest ensure_guest alpha /tmp/alpha.img || exit
id=$(domid alpha)
echo "$id $(xs read "$(domain_path "$id")/vm")" | send_text guest-identity
check listing send_listing
