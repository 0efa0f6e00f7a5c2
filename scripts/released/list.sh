# Reads the newest release for the scripts that source this, from the root of the repository.

read -r release release_commit _ < <(tail -n 1 testing/released/releases.txt)
