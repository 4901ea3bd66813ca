# shellcheck shell=bash
# Runs the steps of .ci/run, alone or side by side, and counts their results. The caller sets $work to a directory,
# $selected to a regular expression for the names of the steps to run, $listing and $allow_skips.

: "${work:?}" "${selected:?}" "${listing:?}" "${allow_skips:?}"
# The exit status of a step that cannot run on this machine.
SKIPPED=77
# The exit status of a step that needs third-party data which is not there.
LEFT_OUT=78
# How many steps may run side by side.
LANES=${CI_LANES:-3}
steps=0

# skip REASON: use as `CONDITION || skip REASON || return`.
skip() {
    echo "skipped: $1"
    return $SKIPPED
}

# left_out DATA: likewise.
left_out() {
    echo "left out: needs the third-party data $1 (CRM_CONFORMANCE, see CONTRIBUTING.md)"
    return $LEFT_OUT
}

# begin NAME: gives a step its number and its log. Fails if the step is not to run.
begin() {
    [[ $1 =~ $selected ]] || return
    if $listing; then
        echo "$1"
        return 1
    fi
    steps=$((steps + 1))
    printf '\n== %s\n' "$1" > "$work/step-$steps.log"
}

# record NUMBER NAME COMMAND...: runs a step. Its output goes to a file, because a process that it leaves behind
# would keep a pipe open.
record() {
    local file=$work/step-$1 name=$2 start=$SECONDS result
    shift 2
    ("$@") >> "$file.log" 2>&1 < /dev/null
    case $? in
    0) result=passed ;;
    "$SKIPPED") result=skipped ;;
    "$LEFT_OUT") result='left out' ;;
    *) result=FAILED ;;
    esac
    printf '== %s: %s after %s s\n' "$name" "$result" $((SECONDS - start)) | tee -a "$file.log" > "$file.$result"
}

# record_after PROCESS NUMBER NAME COMMAND...: the same, once the process has exited. PROCESS may be empty.
record_after() {
    [ -z "$1" ] || tail -s 0.2 -f --pid="$1" /dev/null
    record "${@:2}"
}

# step NAME COMMAND...: runs a step with nothing beside it, and shows its output as it comes.
step() {
    finish
    meanwhile "$@"
}

# meanwhile NAME COMMAND...: the same, without waiting for the steps that run alongside.
meanwhile() {
    begin "$1" || return 0
    record $steps "$@" &
    tail -n +1 -s 0.2 -f --pid=$! "$work/step-$steps.log"
    wait $!
}

# alongside NAME COMMAND...: starts a step as soon as a lane is free. Live clusters are sensitive to timing, so no
# compiler may run beside one.
unshown=()
running=()
alongside() {
    local pid alive
    begin "$1" || return 0
    while [ ${#running[@]} -ge "$LANES" ]; do
        sleep 0.2
        alive=()
        for pid in "${running[@]}"; do
            if kill -0 "$pid" 2> /dev/null; then alive+=("$pid"); fi
        done
        running=("${alive[@]}")
    done
    echo "started: $1"
    record $steps "$@" &
    running+=($!)
    unshown+=("$work/step-$steps.log")
}

# afterwards NAME COMMAND...: queues a step in the lane of the step that was started last, so that the two never overlap.
afterwards() {
    local previous=${running[*]: -1}
    begin "$1" || return 0
    echo "queued: $1"
    record_after "$previous" $steps "$@" &
    [ -z "$previous" ] || unset 'running[-1]'
    running+=($!)
    unshown+=("$work/step-$steps.log")
}

# background NAME COMMAND...: queues a step in one extra lane, and returns at once.
queued=()
background() {
    local previous=${queued[*]: -1}
    begin "$1" || return 0
    echo "queued: $1"
    record_after "$previous" $steps "$@" &
    queued+=($!)
    unshown+=("$work/step-$steps.log")
}

# Waits for the steps that run side by side, and shows their output.
finish() {
    [ ${#unshown[@]} -gt 0 ] || return 0
    wait "${running[@]}" "${queued[@]}"
    cat "${unshown[@]}"
    unshown=()
    running=()
    queued=()
}

# Lists the steps, repeats the failures, because often only the end of a long log is kept, and prints the totals.
# Fails if a step has failed, was skipped, or has left no result.
summary() {
    local number file passed=0 failed=0 skipped=0 absent=0
    ! $listing || return 0
    finish
    echo
    for ((number = 1; number <= steps; number++)); do
        tail -n 1 "$work/step-$number.log"
    done
    for ((number = 1; number <= steps; number++)); do
        file=$work/step-$number
        if [ -e "$file.passed" ]; then
            passed=$((passed + 1))
        elif [ -e "$file.left out" ]; then
            absent=$((absent + 1))
        elif [ -e "$file.skipped" ]; then
            skipped=$((skipped + 1))
            grep -E '^(==|skipped:) ' "$file.log"
        else
            failed=$((failed + 1))
            head -n 2 "$file.log"
            {
                grep -v -E '^$|^ *Running |^running 0 tests|^test result: ok| [.][.][.] ok$' "$file.log" |
                    grep -A 25 -E '^failures:|^---- |^error|^FAIL |panicked at|^Traceback|^E   ' | head -n 100
                echo "its last lines:"
                grep -v '^$' "$file.log" | tail -n 20
            } | cut -c -300
        fi
    done
    [ $absent = 0 ] || echo "$absent steps were left out because their third-party data is missing; see CONTRIBUTING.md"
    [ $skipped = 0 ] || $allow_skips || echo "a skipped step fails the run, except with --allow-skips"
    echo "$passed passed, $failed failed, $skipped skipped"
    [ $failed = 0 ] && { [ $skipped = 0 ] || $allow_skips; }
}

# Succeeds if every step has passed, so that none was skipped or left out.
is_complete() {
    [ "$(find "$work" -maxdepth 1 -name 'step-*.passed' | wc -l)" = $steps ]
}

# passed_tests FILE EXECUTABLE: the tests of an integration test executable that passed, according to the output of
# `cargo test` in FILE.
passed_tests() {
    awk -v wanted="$2" '
        /^ *(Running|Doc-tests) / { selected = $2 != "unittests" && $NF ~ "/" wanted "-[0-9a-f]+[)]$" }
        selected && sub(/ +[.][.][.] ok$/, "") && sub(/^test /, "") { print }
    ' "$1"
}
