#!/usr/bin/env bash
# Runs all browser tests of the console. The short form of the lane page runs only one file.
exec bash "$(dirname "${BASH_SOURCE[0]}")/../page/run.sh" "$@"
