#!/usr/bin/env bash
# Runs all browser tests of the console. CI runs only one file of the page lane every time, and this
# lane whenever the console or its routes have changed.
exec bash "$(dirname "${BASH_SOURCE[0]}")/../page/run.sh" "$@"
