#!/usr/bin/env bash
# Fuzzes with coverage guidance on stable Rust: what `cargo fuzz run --sanitizer none TARGET` does, without cargo-fuzz.
#
#   scripts/fuzz.sh SECONDS [TARGET...]         each target for that long, one process
#   scripts/fuzz.sh build [TARGET...]           only compiles them
#   scripts/fuzz.sh minimise [TARGET...]        adds to the committed corpora what the runs found, as little as does
#   scripts/fuzz.sh FILE TARGET                 runs one input, say one that a run has left behind
#   scripts/fuzz.sh coverage [TARGET...]        replays the corpora, and says how much of each parser they reach
#
# The targets are datagram, frame, node, replicas, sealed, connection and socket. `http` runs only if it is named: it needs the whole program.
#
# Needs a C++ compiler for libFuzzer. What a run finds new lies in target/fuzz/found/TARGET; an input that fails is written
# to target/fuzz/failed/ and named, and the exit code is not 0.
set -euo pipefail
cd "$(dirname "$0")/.."
what=${1:?seconds, minimise, coverage, or a file}
shift
targets=("$@")
[ "${#targets[@]}" -gt 0 ] || targets=(datagram frame node replicas sealed connection socket)
folder=${CARGO_TARGET_DIR:-$PWD/target}/fuzz
corpora=fuzz/corpus
triple=$(rustc -vV | sed -n 's/^host: //p')

features=()
[[ " ${targets[*]} " != *" http "* ]] || features=(--features http)

# Needs llvm-profdata and llvm-cov of the version that `rustc -vV` names. $LLVM_BIN is their folder, if the PATH has others.
if [ "$what" = coverage ]; then
    parsers=(gms-core/src/{message/codec.rs,message/codec/header.rs,wire/decode.rs,wire/extension.rs,wire/roles/v2.rs}
        crates/gms-net/src/{frames,strangers,watch}.rs gms-udp/src/{connection.rs,connection/watch.rs,crypto/datagrams.rs,crypto/stream.rs})
    folder=$folder/coverage llvm=${LLVM_BIN:+$LLVM_BIN/} programs=()
    # Build scripts are not instrumented, because --target is given.
    CARGO_TARGET_DIR=$folder CARGO_PROFILE_DEV_DEBUG=0 RUSTFLAGS="--cfg fuzzing -Cinstrument-coverage" \
        cargo build --locked --target "$triple" --manifest-path fuzz/Cargo.toml "${features[@]}" "${targets[@]/#/--bin=}"
    rm -f "$folder"/*.profraw
    for target in "${targets[@]}"; do
        programs+=(-object "$folder/$triple/debug/$target")
        LLVM_PROFILE_FILE=$folder/$target.profraw "$folder/$triple/debug/$target" -artifact_prefix="$folder/" \
            "$corpora/$target"/* 2>"$folder/$target.log" || { tail -n 30 "$folder/$target.log"; exit 1; }
    done
    "${llvm}llvm-profdata" merge -sparse "$folder"/*.profraw -o "$folder/all.profdata"
    ls "${parsers[@]}" >/dev/null # llvm-cov would pass over a file that has moved.
    "${llvm}llvm-cov" show -instr-profile "$folder/all.profdata" "${programs[@]}" -show-instantiations=false \
        -sources "${parsers[@]}" >"$folder/lines.txt"
    "${llvm}llvm-cov" report -instr-profile "$folder/all.profdata" "${programs[@]}" -show-branch-summary=false \
        -show-region-summary=false -sources "${parsers[@]}"
    echo "$folder/lines.txt has the count of each line."
    exit
fi

flags="--cfg fuzzing -Cpasses=sancov-module"
for option in level=4 inline-8bit-counters pc-table; do
    flags+=" -Cllvm-args=-sanitizer-coverage-$option"
done
CARGO_TARGET_DIR=$folder RUSTFLAGS="$flags -Cllvm-args=-simplifycfg-branch-fold-threshold=0" \
    cargo build --release --locked --target "$triple" --manifest-path fuzz/Cargo.toml "${features[@]}" "${targets[@]/#/--bin=}"

fuzzer() {
    local target=$1
    shift
    "$folder/$triple/release/$target" -rss_limit_mb=1024 -timeout=120 -max_len=4096 \
        -artifact_prefix="$folder/failed/" "$@"
}

mkdir -p "$folder/failed"
for target in "${targets[@]}"; do
    found=$folder/found/$target
    mkdir -p "$found"
    case $what in
        build) ;;
        minimise)
            small=$(mktemp -d)
            # The seeds come first: what they cover needs no other input.
            mkdir "$small/new"
            cp "$corpora/$target"/seed-* "$small/new/"
            fuzzer "$target" -merge=1 "$small/new" "$corpora/$target" "$found"
            find "$corpora/$target" -type f ! -name 'seed-*' ! -name 'regression-*' ! -name 'bad-*' -delete
            cp -n "$small/new"/* "$corpora/$target/"
            rm -r "$small"
            ;;
        *[!0-9]*) fuzzer "$target" "$what" ;;
        *)
            echo "== $target for $what s"
            fuzzer "$target" -max_total_time="$what" -print_final_stats=1 -verbosity="${FUZZ_VERBOSITY:-1}" \
                ${FUZZ_RUNS:+-runs="$FUZZ_RUNS"} ${FUZZ_SEED:+-seed="$FUZZ_SEED"} "$found" "$corpora/$target" ||
                { echo "repeat it with: $0 $(ls -t "$folder"/failed/* | head -1) $target" && exit 1; }
            ;;
    esac
done
