#!/bin/sh
# Lets an older Rust from conda-forge compile the workspace, by turning on the library items that it has as unstable.
RUSTC_BOOTSTRAP=1 exec "$@" '-Zcrate-attr=feature(drop_guard, result_option_map_or_default, string_from_utf8_lossy_owned)'
