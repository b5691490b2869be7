#!/bin/sh
# Starts a gateway, with the master key if `secure init --encrypt` created one.
set -eu
key=/etc/stratalog/encryption.key
if [ -f "$key" ]; then set -- --key-file "$key" "$@"; fi
exec stratalog gateway "$@"
