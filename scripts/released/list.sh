# Reads the list of releases for the scripts that source this, from the root of the repository.

declare -A commits=()
releases=()
while read -r version commit _; do
    commits[$version]=$commit
    releases+=("$version")
done < <(grep -v '^#' gms-cli/tests/released/releases.txt)
unset version commit

# versions_since FIRST: prints the versions from that one on, oldest first.
versions_since() {
    [[ -v commits[$1] ]] || { echo "there is no release $1" >&2; return 1; }
    printf '%s\n' "${releases[@]}" | sed -n "/^${1//./\\.}\$/,\$p"
}

# variable_of VERSION: prints the name of the variable in which the tests expect that release's program.
variable_of() { if [ "$1" = 0.1.2 ]; then echo GMS_RELEASED; else echo "GMS_RELEASED_${1//./_}"; fi; }
