# The program of every job, and its on-failure hook. No wrong clock changes /proc/uptime.
#   job.sh SECONDS SECONDS_OF_A_HANG [deaf]
#   job.sh notice
note() {
    read -r up _ </proc/uptime
    echo "$up $*" >>lines
}
if [ "$1" = notice ]; then
    if rm "troubles/$GMS_JOB.hook" 2>/dev/null; then
        note refusal
        exit 1
    fi
    # An overdue time must still succeed or get another notice.
    [ "$GMS_OUTCOME" != overdue ] || exit 0
    note notice "$GMS_JOB $GMS_SCHEDULED_AT $GMS_ATTEMPT $GMS_OUTCOME ${GMS_EXIT_CODE:--} $GMS_COUNT $GMS_UNTIL"
    exit
fi
[ "$3" != deaf ] || trap '' TERM
# A host sees only its own disk.
for disk in disk-*/lost+found; do disk=${disk%/*}; done
run="$GMS_ROLE $GMS_SCHEDULED_AT $GMS_TOKEN $GMS_ATTEMPT $GMS_MANUAL $EDITION ${disk#disk-}"
note begin "$run"

# The next run takes its job's trouble, and keeps it for its further attempts.
mine=troubles/$GMS_ROLE.$GMS_SCHEDULED_AT
[ ! -e "troubles/$GMS_ROLE" ] || mv "troubles/$GMS_ROLE" "$mine"
[ ! -e "$mine" ] || read -r trouble <"$mine"
left=$1 step=work last=end
case $trouble-$GMS_ATTEMPT in
Hang-1) left=$2 step=hang ;;
FailOnce-1 | Fail-*) last=fail ;;
esac
while [ "$left" -gt 0 ]; do
    sleep 1 || exit
    note $step "$run"
    left=$((left - 1))
done
note $last "$run"
[ $last = end ] || exit 3
