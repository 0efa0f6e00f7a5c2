#!/bin/sh
# As RUSTC_WORKSPACE_WRAPPER, this builds the code for macOS on Linux. RUSTFLAGS would also rebuild all dependencies.
exec "$@" --cfg gms_portable
