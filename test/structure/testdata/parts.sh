#!/usr/bin/env bash
# Runs parts through scripts/progress.sh: parts.sh PROGRESS.SH PART...
# Each part needs the target "programs". The part in $FAIL fails, the one in $EDIT changes a file, and the one in $KILL ends the run.
set -uo pipefail
# shellcheck source=/dev/null
. "$1"

run_part() {
	local target
	for target in $(unbuilt programs); do echo "built $target"; done
	mark_built programs
	echo "ran $1"
	SECONDS=$((SECONDS + 600))
	[[ $1 != "${EDIT:-}" ]] || echo edited >>code
	[[ $1 != "${KILL:-}" ]] || exit 130
	[[ $1 != "${FAIL:-}" ]]
}

run_parts "${@:2}"
status=$?
printf '%s\n' "${part_rows[@]}"
exit $status
